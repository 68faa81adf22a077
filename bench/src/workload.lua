-- wrk script that generates numbered requests from a template.
--
-- Arguments: method, path, body, "cycle" or "count", cycle length, then headers as "Name: value". `#` in the path, body
-- and headers is replaced by the number. "cycle" repeats the numbers below the length in scattered order, using requests
-- built before timing starts. "count" never repeats a number. `<megabyte>` in the body becomes 1,000,000 letters.
-- Requests take turns among the values of a repeated header.

local method, path, body, length, headers
local prepared, sent = nil, 0

local megabyte = { ["<megabyte>"] = string.rep("x", 1000000) }
local header_values = {}

local pause_ms = tonumber(os.getenv("PAUSE_MS") or 0)
if pause_ms > 0 then
  function delay() return pause_ms end
end

local function numbered(number)
  for name, values in pairs(header_values) do headers[name] = values[number % #values + 1]:gsub("#", number) end
  local text = body and body:gsub("#", number)
  if text and text:find("<megabyte>", 1, true) then text = text:gsub("<megabyte>", megabyte) end
  return wrk.format(method, (path:gsub("#", number)), headers, text)
end

function init(args)
  method, path, body = args[1], args[2], args[3] ~= "" and args[3] or nil
  length, headers = tonumber(args[5]), { ["Content-Type"] = "application/json" }
  for at = 6, #args do
    local name, value = args[at]:match("^([^:]+): (.*)$")
    header_values[name] = header_values[name] or {}
    table.insert(header_values[name], value)
  end
  -- Keep wrk's default headers, including Host.
  for name, value in pairs(wrk.headers) do headers[name] = headers[name] or value end
  if args[4] == "cycle" then
    prepared = {}
    -- 7,919 is coprime to every length used, so each number occurs once per cycle.
    for at = 1, length do prepared[at] = numbered(tostring((at * 7919) % length)) end
  end
end

function request()
  sent = sent + 1
  if prepared then return prepared[sent % length + 1] end
  return numbered(tostring(sent))
end

function done(summary, latency)
  local errors = summary.errors
  io.write(string.format(
    '\nRESULT {"requests":%d,"duration_us":%d,"p50_us":%.1f,"p99_us":%.1f,"p999_us":%.1f,'
      .. '"refused":%d,"broken":%d,"cpu_us":%.0f}\n',
    summary.requests, summary.duration, latency:percentile(50), latency:percentile(99),
    latency:percentile(99.9), errors.status,
    errors.connect + errors.read + errors.write + errors.timeout, os.clock() * 1e6))
end

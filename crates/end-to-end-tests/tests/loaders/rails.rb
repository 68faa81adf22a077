# Prints the variables of a Rails application that uses dotenv-rails.
require "logger"
require "json"
require "rails"
require "dotenv-rails"

class Application < Rails::Application
  config.eager_load = false
end

puts JSON.generate(ENV.to_h.merge("T_MODE" => Rails.env.to_s))

test("records its variables", () => {
  const { T_DB, T_KEY } = require("@next/env").loadEnvConfig(process.cwd()).combinedEnv;
  require("fs").writeFileSync("seen", `${T_DB} ${T_KEY}`);
});

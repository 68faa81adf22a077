// Prints the variables that Next.js or Vite loads. Usage: node.cjs next|vite MODE
const [loader, mode] = process.argv.slice(2);
if (loader === "next") {
  process.env.NODE_ENV ??= mode;
  console.log(JSON.stringify(require("@next/env").loadEnvConfig(".", mode === "development").combinedEnv));
} else {
  console.log(JSON.stringify(require("vite").loadEnv(mode, process.cwd(), "")));
}

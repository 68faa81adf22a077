import { writeFileSync } from "node:fs";

test("records its variables", () => {
  writeFileSync("seen", `${import.meta.env.T_DB} ${import.meta.env.T_KEY}`);
});

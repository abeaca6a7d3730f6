/** Gyre on Bun, also as a single executable. */
import process from "node:process";
import { requireGeneratedCode } from "./startup/generated-code.ts";

requireGeneratedCode();
const [{ describeProgram }, { runProgram }, { bunParts }] = await Promise.all([
  import("./cli/platform-spawn.ts"),
  import("./cli/run-program.ts"),
  import("./startup/parts-bun.ts"),
]);
void runProgram(describeProgram("bun", import.meta.url), process.argv.slice(2), () =>
  Promise.resolve(bunParts),
);

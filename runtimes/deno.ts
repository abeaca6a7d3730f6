/** Gyre on Deno: `deno run --allow-all runtimes/deno.ts`. */
import process from "node:process";
import { requireGeneratedCode } from "./startup/generated-code.ts";

requireGeneratedCode();
const [{ describeProgram }, { runProgram }, { denoParts }] = await Promise.all([
  import("./cli/platform-spawn.ts"),
  import("./cli/run-program.ts"),
  import("./startup/parts-deno.ts"),
]);
void runProgram(describeProgram("deno", import.meta.url), process.argv.slice(2), () =>
  Promise.resolve(denoParts),
);

import process from "node:process";
import { inspect } from "node:util";
import { runCli } from "../../src/cli/main.ts";
import type { RuntimeParts } from "../startup/runtime-parts.ts";
import { exitWithoutWrites, restartInPlace } from "../system/exit.ts";
import { withPriority } from "../system/journal.ts";
import { withSourcePositions } from "../system/source-positions.ts";
import { createPlatform } from "./platform.ts";
import type { Program } from "./platform-spawn.ts";
import { createSourceAccess } from "./source-access.ts";

/** Runs one command line and exits with its exit code. */
export async function runProgram(
  program: Program,
  argv: readonly string[],
  loadParts: () => Promise<RuntimeParts>,
): Promise<never> {
  process.on("unhandledRejection", crash);
  process.on("uncaughtException", crash);
  const platform = createPlatform(program, {
    startNode: async (config, isStopping) => {
      // Only `serve` needs the node and its drivers, so other commands do not wait for them to load.
      const [{ startNode }, parts] = await Promise.all([
        import("../startup/start-node.ts"),
        loadParts(),
      ]);
      const restart = (): void => restartInPlace([...ownCommand(program), ...argv]);
      return await startNode(parts, config, isStopping, restart);
    },
    sources: createSourceAccess(async () => await (await loadParts()).loadSqlite()),
    openDataWorld: async (directory) => {
      const [{ createDataWorld }, parts] = await Promise.all([
        import("./data-world.ts"),
        loadParts(),
      ]);
      return await createDataWorld(await parts.loadSqlite(), directory);
    },
  });
  // A node that has not stopped in time still has its database open.
  exitWithoutWrites(await runCli(argv, platform));
}

/** Keeps the flags that the runtime was given, which an executable has built in. */
function ownCommand({ entries }: Program): [string, ...string[]] {
  if (entries === null) return [process.execPath];
  return [process.execPath, ...process.execArgv, ...process.argv.slice(1, 2)];
}

/** The runtime's own report would show positions in the bundle. */
function crash(cause: unknown): never {
  process.stderr.write(withPriority(`${withSourcePositions(inspect(cause))}\n`, "error"));
  exitWithoutWrites(1);
}

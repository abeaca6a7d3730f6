/** The option `data: ":memory:"`. Version 0.6.0 created a directory of that name, whose data must not vanish. */
import { statSync } from "node:fs";
import { resolve } from "node:path";
import process from "node:process";
import { IN_MEMORY } from "../../src/env/sqlite.ts";
import type { NodeOptions } from "./options.ts";

/** Warns if the option names an existing directory instead. */
export function isInMemory({ data, logger }: NodeOptions): boolean {
  if (data !== IN_MEMORY) return false;
  if (statSync(data, { throwIfNoEntry: false })?.isDirectory() !== true) return true;
  const advice =
    `data "${IN_MEMORY}" opens the existing directory ${resolve(data)}, so the node is not in memory. ` +
    `Move that directory away for a node in memory, or write "./${IN_MEMORY}" to keep using it`;
  if (logger) logger.warn("memory-is-a-directory", { advice });
  else process.emitWarning(`gyre: ${advice}`);
  return false;
}

/** Runs `gyre verify` on the directories of stopped nodes. */
import { spawnSync } from "node:child_process";
import { gyreCommand } from "../../../support/harness/dev-cluster.ts";
import type { Violation } from "./violation.ts";

/** `directories` is indexed by node. */
export function checkVerify(directories: readonly string[]): Violation[] {
  const [command, ...prefix] = gyreCommand("node");
  return directories.flatMap((directory, node) => {
    const args = [...prefix, "verify", directory, "--json"];
    const { status, stdout, stderr } = spawnSync(command, args, { encoding: "utf8" });
    if (status === 0) return [];
    return [{ checker: "verify", key: `node ${node}`, text: `${stdout}${stderr}`.slice(0, 500) }];
  });
}

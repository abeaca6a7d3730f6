import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gyreCommand } from "./dev-cluster.ts";
import { E2E_RUNTIME } from "./serve-cluster.ts";

/** Installs a `gyre` command in the directory's `bin`, for running the examples of the docs. */
export function installGyre(directory: string): void {
  const program = gyreCommand(E2E_RUNTIME).map((word) => `'${word}'`);
  mkdirSync(join(directory, "bin"));
  writeFileSync(join(directory, "bin/gyre"), `#!/bin/sh\nexec ${program.join(" ")} "$@"\n`, {
    mode: 0o755,
  });
}

import { readFileSync } from "node:fs";
import { join } from "node:path";

const NAMES = [
  "gyre.service",
  "gyre-backup.service",
  "gyre-cores.conf",
  "gyre-disk@.service",
  "gyre-https.conf",
  "gyre-user.conf",
];

/**
 * The systemd units as strings, because `gyre setup` runs without deploy/.
 * @param {string} root
 * @returns {import("./stamp.mjs").Module}
 */
export function unitsModule(root) {
  const units = NAMES.map((name) => [name, readFileSync(join(root, "deploy", name), "utf8")]);
  return {
    path: "src/setup/units.ts",
    code: `export const UNITS = ${JSON.stringify(Object.fromEntries(units), null, 2)};\n`,
    inputs: NAMES.map((name) => `deploy/${name}`),
  };
}

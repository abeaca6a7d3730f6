/** `npm run build:units`: copies the systemd units into the program, which `gyre setup` runs without deploy/. */
import { readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";

const ROOT = resolve(import.meta.dirname, "../..");

const FILES = [
  "gyre.service",
  "gyre-backup.service",
  "gyre-cores.conf",
  "gyre-disk@.service",
  "gyre-https.conf",
  "gyre-user.conf",
];
const entries = FILES.map((name) => {
  const text = readFileSync(join(ROOT, "deploy", name), "utf8");
  return `  "${name}": \`${text.replaceAll(/[\\`]|\$(?=\{)/g, "\\$&")}\`,\n`;
});
writeFileSync(
  join(ROOT, "src/setup/units.ts"),
  `/** Generated from deploy/ by \`npm run build:units\`. Do not edit. */\nexport const UNITS = {\n${entries.join("")}};\n`,
);

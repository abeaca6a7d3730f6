/** A checkout lacks some modules until `npm run generate` has written them. Every bundle contains them. */
import { existsSync } from "node:fs";
import process from "node:process";

/** Relative to the root of the checkout. */
export const GENERATED_FILES: readonly string[] = [
  "runtimes/http-server/health-script.generated.ts",
  "runtimes/sqlite/checkpoint-script.generated.ts",
  "runtimes/startup/watchdog-script.generated.ts",
  "src/dashboard/bundle.ts",
  "src/setup/units.ts",
];

/**
 * Ends the process if it runs from a checkout without the generated code.
 * REQUIRES: the caller imports the rest of the program only afterwards, since a static import would fail first.
 */
export function requireGeneratedCode(): void {
  const isSource = import.meta.url.endsWith("/generated-code.ts");
  if (!isSource) return;
  const root = new URL("../../", import.meta.url);
  const missing = GENERATED_FILES.find((path) => !existsSync(new URL(path, root)));
  if (missing === undefined) return;
  process.stderr.write(
    `gyre: Cannot run from source without ${missing}: run \`npm run generate\` in the checkout\n`,
  );
  process.exit(2);
}

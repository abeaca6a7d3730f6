/**
 * A program that follows the previous release's manual keeps working, as do that release's nodes, commands and clients. If
 * this test fails, restore the name, or add it to removed-names.ts with the reason. Do not edit the list of names, which is
 * generated from the released commit. source-names.ts and cluster-names.ts show how each kind of name is found.
 */
import { expect, test } from "bun:test";
import { fileURLToPath } from "node:url";
import { loadAll } from "../../../src/cli/catalog.ts";
import { environmentName, SERVE_OPTION_KEYS } from "../../../src/config/config-options.ts";
import { PREVIOUS_RELEASE } from "../../support/harness/versions.ts";
import { publicNames, readReleasedNames } from "../../support/released/public-names.ts";
import { REMOVALS } from "./removed-names.ts";

// The names are the same on every runtime, and the compiler's API needs Node.
test.skipIf("Bun" in globalThis || "Deno" in globalThis)(
  `today's program offers every promised name of ${PREVIOUS_RELEASE}, but those removed on purpose`,
  async () => {
    const root = fileURLToPath(new URL("../../../", import.meta.url));
    const today = new Set(
      await publicNames({
        root,
        loadCommands: loadAll,
        configKeys: SERVE_OPTION_KEYS,
        environmentName,
      }),
    );
    const missing = readReleasedNames().filter((name) => !today.has(name));
    expect(missing.filter((name) => !REMOVALS.some(({ names }) => names.test(name)))).toEqual([]);
    expect(REMOVALS.filter(({ names }) => !missing.some((name) => names.test(name)))).toEqual([]);
  },
);

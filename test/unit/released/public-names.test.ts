/**
 * Public names may be added, but never renamed or removed. If this test fails, restore the name: do not edit the list, which is
 * generated from the released commit. source-names.ts and cluster-names.ts show how each kind of name is found.
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import { fileURLToPath } from "node:url";
import { loadAll } from "../../../src/cli/catalog.ts";
import { environmentName, SERVE_OPTION_KEYS } from "../../../src/config/config-options.ts";
import { PREVIOUS_RELEASE } from "../../support/harness/versions.ts";
import { publicNames, readReleasedNames } from "../../support/released/public-names.ts";

setDefaultTimeout(180_000);

// The names are the same on every runtime, and the compiler's API needs Node.
test.skipIf("Bun" in globalThis || "Deno" in globalThis)(
  `today's program offers every public name of ${PREVIOUS_RELEASE}`,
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
    expect(readReleasedNames().filter((name) => !today.has(name))).toEqual([]);
  },
);

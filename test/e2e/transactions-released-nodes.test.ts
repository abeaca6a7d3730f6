/** Today's client tells its user that a node is too old for transactions. In a browser, CORS hides part of that. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { resolve } from "node:path";
import { buildSync } from "esbuild";
import { createClient } from "../../src/client/client.ts";
import { CHROMIUM, openPage } from "../support/chromium.ts";
import { takeReleased } from "../support/harness/released-program.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";

/** Also runs in the browser, from its text. */
function failuresAt(create: typeof createClient, endpoints: string): Promise<unknown[]> {
  const client = create({ endpoints });
  const calls = [client.transaction().put("k", "v").commit(), client.getTogether(["k"])];
  return Promise.all(
    calls.map((call) =>
      call.then(String, (error) => [
        error.code,
        error.indeterminate,
        /0\.5\.0/.test(error.message),
      ]),
    ),
  );
}

const REFUSED = ["transactions_disabled", false, true];

// 0.2.0 is the last version whose CORS policy refuses the headers of a commit.
for (const version of ["0.2.0", "0.5.0"]) {
  const released = takeReleased(version);
  test.skipIf(released === null)(`a node of ${version} gives transactions_disabled`, async () => {
    const site = createServer((_, response) => response.end()).listen(0, "127.0.0.1");
    await once(site, "listening");
    const origin = `http://127.0.0.1:${(site.address() as AddressInfo).port}`;
    const cluster = new ServeCluster({
      nodes: 1,
      regions: ["eu"],
      flags: ["--durability", "process", "--cors-origin", origin],
      program: () => released?.command(E2E_RUNTIME) ?? [],
    });
    try {
      await cluster.start();
      const { url } = cluster.node(0);
      expect(await failuresAt(createClient, url)).toEqual([REFUSED, REFUSED]);
      if (CHROMIUM !== undefined) expect(await inBrowser(origin, url)).toEqual([REFUSED, REFUSED]);
    } finally {
      site.close();
      await cluster.close();
      released?.remove();
    }
  });
}

async function inBrowser(origin: string, url: string): Promise<unknown> {
  const { outputFiles } = buildSync({
    entryPoints: [resolve(import.meta.dirname, "../../src/client/client.ts")],
    bundle: true,
    globalName: "gyre",
    write: false,
  });
  const page = await openPage(origin);
  try {
    await page.until(`location.origin === "${origin}"`);
    return await page.run(`${outputFiles[0]?.text}; (${failuresAt})(gyre.createClient, "${url}")`);
  } finally {
    await page.close();
  }
}

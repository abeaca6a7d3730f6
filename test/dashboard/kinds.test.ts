/** The key browser on atomic keys and counters. */
import { describe, expect, test } from "bun:test";
import { listenClient } from "../../runtimes/http-server/listen-node.ts";
import { type BrowserPage, CHROMIUM, openPage } from "../support/chromium.ts";
import { LiveCluster } from "../support/live-cluster.ts";

const isNode = !("Bun" in globalThis || "Deno" in globalThis);
const DETAIL = "document.getElementById('detail')";
const BUTTONS =
  "[...document.querySelectorAll('#data button:not(.back)')].filter((one) => one.checkVisibility()).map((one) => one.textContent)";

async function open(page: BrowserPage, namespace: string, key: string): Promise<void> {
  await page.until("document.getElementById('namespace').options.length === 3");
  await page.run(
    `{ const select = document.getElementById('namespace'); select.value = '${namespace}'; select.dispatchEvent(new Event('change')); }`,
  );
  const name = `document.querySelector('#keys .name[title=${key}]')`;
  await page.until(`${name} !== null`);
  await page.run(`${name}.click()`);
  await page.until(`${DETAIL}.querySelector('dl') !== null`);
}

async function save(page: BrowserPage, value: string): Promise<void> {
  await page.run(`${DETAIL}.querySelector('.row button').click()`);
  await page.run(`document.getElementById('edit-value').value = '${value}'`);
  await page.run("document.querySelector('#edit button[value=save]').click()");
}

describe.skipIf(CHROMIUM === undefined || !isNode)("the dashboard in Chromium", () => {
  test("shows kinds, revisions and totals, and does not overwrite a changed atomic key", async () => {
    const cluster = await LiveCluster.start(7070, ["eu"]);
    const create = (name: string, body: string) =>
      cluster.fetch(`/v1/namespaces/${name}`, { method: "PUT", body });
    const add = (target: string) => cluster.fetch(`/v1/kv/${target}?add=1200`, { method: "POST" });
    await create("exact", '{"kind":"atomic"}');
    await create("hits", '{"kind":"counters","windowSeconds":31622400}');
    const revision = (await add("exact/stock")).headers.get("gyre-revision") ?? "none";
    await add("hits/home");
    const fetch = cluster.nodes[0]?.fetch ?? (() => Response.error());
    const listener = await listenClient({ host: "127.0.0.1", port: 0, fetch });
    const page = await openPage(`${listener.url}/`);
    try {
      await open(page, "exact", "stock");
      expect(await page.run("document.getElementById('namespace').textContent")).toContain(
        "exact (atomic)",
      );
      expect(await page.run(`${DETAIL}.textContent`)).toContain(`revision${revision}`);
      await add("exact/stock");
      await save(page, "lost");
      await page.until(`${DETAIL}.querySelector('pre').textContent === '2400'`);
      expect(await page.run("document.getElementById('banner').textContent")).toContain(
        "has changed",
      );
      await save(page, "saved");
      await page.until(`${DETAIL}.querySelector('pre').textContent === 'saved'`);
      await open(page, "hits", "home");
      expect(await page.run(`${DETAIL}.textContent`)).toContain("total1,200");
      expect(await page.run(BUTTONS)).toEqual(["List", "home", "Delete", "Where does it live?"]);
    } finally {
      await page.close();
      await listener.close(0);
      await cluster.stop();
    }
  }, 60_000);
});

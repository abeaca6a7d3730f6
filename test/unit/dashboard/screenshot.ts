/**
 * `npm run screenshot`: starts a `gyre dev` cluster with sample data and traffic, and saves the pictures of the manual.
 * With `-- --all FOLDER` it also saves every view there: light and dark, wide and narrow.
 */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { createClient, type GyreClient } from "../../../src/client/client.ts";
import { type BrowserPage, CHROMIUM, openPage } from "../../support/chromium.ts";
import { DevCluster, gyreCommand } from "../../support/harness/dev-cluster.ts";
import { one, userOf } from "../../support/page-user.ts";

const MANUAL = resolve(import.meta.dirname, "../../../docs/operations");
const NODES = 6;
/** That of `npm start`, so that the pictures match the commands beside them. */
const PORT = 7101;
const SIZES = { narrow: [390, 780], wide: [1_200, 680] } as const;
/** Nearly fills the first minute of the charts. */
const TRAFFIC_MS = 52_000;
const USERS = ["ann", "ben", "eva", "kim", "lea", "max"];
const LOGO = `<svg xmlns="http://www.w3.org/2000/svg" width="160" height="160"><circle cx="80" cy="80" r="60" fill="none" stroke="teal" stroke-width="24"/></svg>`;
const { all: folder } = parseArgs({ options: { all: { type: "string" } } }).values;

async function putSampleData(client: GyreClient): Promise<void> {
  const cart = { items: ["milk", "bread", "tea"], currency: "EUR", total: 7.45, coupon: null };
  for (const [index, user] of USERS.entries()) {
    await client.putJson(`cart:${user}`, cart, { metadata: { user }, ttl: 740 * (index + 1) });
  }
  await client.put("assets/logo.svg", LOGO, { contentType: "image/svg+xml" });
  for (const key of ["flag:dark-mode", "flag:new-checkout", "maintenance"])
    await client.put(key, "off");
  const results = await client.batch(
    Array.from({ length: 250 }, (_, index) => ({
      op: "put",
      key: `session:${index}`,
      text: "ann",
    })),
  );
  const failed = results.find(({ status }) => status !== 204);
  if (failed !== undefined) throw new Error(`Cannot put the sample data: ${failed.status}`);
}

async function sendTraffic(client: GyreClient): Promise<void> {
  const key = () => `session:${Math.floor(Math.random() * 300)}`;
  for (const endMs = Date.now() + TRAFFIC_MS; Date.now() < endMs;) {
    const gets = Array.from({ length: 1 + Math.random() * 6 }, () => client.getText(key()));
    await Promise.all([...gets, client.put(key(), "ben"), sleep(300)]);
  }
}

async function capture(page: BrowserPage, client: GyreClient, adminToken: string): Promise<void> {
  const user = userOf(() => page);
  const save = async (name: string, inManual?: string): Promise<void> => {
    if (inManual) writeFileSync(join(MANUAL, inManual), await page.screenshot(1));
    if (folder === undefined) return;
    mkdirSync(folder, { recursive: true });
    for (const [size, [width, height]] of Object.entries(SIZES)) {
      await page.resize(width, height);
      for (const scheme of ["dark", "light"] as const) {
        await page.setColourScheme(scheme);
        writeFileSync(join(folder, `${name}-${size}-${scheme}.png`), await page.screenshot(1));
      }
    }
  };
  const saveDialog = async (name: string, button: string, text = ""): Promise<void> => {
    await user.button(button);
    await user.see("dialog", text);
    await save(name);
    await user.button("Cancel");
  };
  await page.resize(...SIZES.wide);
  await user.see("#login");
  await save("login");
  await user.submit("#login", { token: adminToken });
  await user.see("#tokens");
  await save("tokens");
  await saveDialog("new-token", "New token");
  await user.go("#/data");
  for (const name of ["flag:", "cart:", "cart:ann"]) await user.choose(name);
  await user.see("pre", "milk");
  await user.see("#liveness", "Live");
  await save("key", "dashboard.png");
  await saveDialog("editor", "Edit");
  await user.button("Edit");
  await user.fill({ value: '{"items":[]}' });
  await client.putJson("cart:ann", { items: ["coffee"] });
  await user.see("#conflict");
  await save("edit-conflict");
  await page.press("Escape");
  await user.see("#discard");
  await save("discard");
  await user.button("Discard");
  await user.go("#/data/default?key=assets/logo.svg");
  await user.see("img");
  await user.button("Where does it live?");
  await user.see("#owners");
  await save("image");
  await user.button("Close");
  await user.click("[aria-label='Select all of session:']");
  await save("tree");
  await saveDialog("bulk-delete", "Delete selected", "more");
  await saveDialog("new-namespace", "New namespace");
  await user.go("#/cluster");
  await sendTraffic(client);
  await save("cluster", "dashboard-cluster.png");
  await user.go("#/usage");
  await user.see("#busiest-keys");
  await save("usage");
  await saveDialog("limits", "Set limits");
  if (page.complaints.length > 0) throw new Error(page.complaints.join("\n"));
}

/** The README's picture. REQUIRES: the page is served by a node outside `eu`. */
async function captureRegionDown(page: BrowserPage, cluster: DevCluster): Promise<void> {
  const user = userOf(() => page);
  for (const { number, region } of cluster.nodes) if (region === "eu") cluster.kill(number);
  await user.go("#/cluster");
  await user.until(`${one("#regions")}?.innerText.match(/^down$/gm)?.length === 2`);
  writeFileSync(join(MANUAL, "dashboard-region-down.png"), await page.screenshot(1, "#regions"));
}

if (CHROMIUM === undefined) throw new Error("Cannot take a screenshot: install Chromium or Chrome");
const data = mkdtempSync(join(tmpdir(), "gyre-screenshot-"));
const cluster = new DevCluster({
  runtime: "bun",
  data,
  port: PORT,
  nodes: NODES,
  flags: ["--wan", "20"],
});
try {
  await cluster.start();
  const { url } = cluster.node(2);
  const [program, ...args] = [
    ...gyreCommand("bun"),
    "token",
    "create",
    "--data",
    data,
    "--url",
    url,
  ];
  const createToken = (...flags: string[]) =>
    String(execFileSync(program, [...args, ...flags], { stdio: "pipe" })).trim();
  const token = createToken("operator", "--allow", "admin");
  createToken("web", "--namespace", "default", "--prefix", "cart:");
  const client = createClient({ endpoints: url, token, timeoutMs: 60_000 });
  await putSampleData(client);
  const page = await openPage(`${url}/#/tokens`);
  await capture(page, client, token)
    .then(() => captureRegionDown(page, cluster))
    .finally(page.close);
} finally {
  await cluster.stop();
  rmSync(data, { recursive: true, force: true });
}

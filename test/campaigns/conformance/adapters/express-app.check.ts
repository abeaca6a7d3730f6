/** Runs two copies of the application in docs/guides/express-app.md, and uses them over HTTP. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { createClient } from "../../../../src/client/client.ts";
import { tryLock } from "../../../../src/client/coordination/lock.ts";
import { withSources } from "../../../support/entry-points.ts";
import { freePorts } from "../../../support/harness/ports.ts";
import { check, cluster, finish } from "../harness.ts";
import { cookieOf, until } from "./setup.ts";

const ROOT = resolve(import.meta.dirname, "../../../..");
const { urls, token } = cluster();
const namespace = `shop-${randomUUID()}`;
const client = createClient({ endpoints: urls, token, namespace, timeoutMs: 50_000 });

const folder = mkdtempSync(join(tmpdir(), "gyre-express-"));
process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
symlinkSync(join(ROOT, "test/campaigns/conformance/node_modules"), join(folder, "node_modules"));
const page = readFileSync(join(ROOT, "docs/guides/express-app.md"), "utf8");
const program = withSources(/^```ts\n(.*?)^```$/ms.exec(page)?.[1] ?? "").replaceAll(
  '"shop',
  `"${namespace}`,
);
writeFileSync(join(folder, "app.mts"), program);

async function start(endpoints: readonly string[]) {
  const [port] = await freePorts(1);
  const env = {
    GYRE_URLS: endpoints.join(),
    GYRE_TOKEN: token,
    PORT: String(port),
    SESSION_SECRET: namespace,
    NODE_EXTRA_CA_CERTS: process.env["NODE_EXTRA_CA_CERTS"],
  };
  const child = spawn(process.execPath, ["app.mts"], {
    cwd: folder,
    env,
    stdio: ["ignore", "pipe", "inherit"],
  });
  process.on("exit", () => child.kill("SIGKILL"));
  const ended = once(child, "exit");
  await Promise.race([once(child.stdout, "data"), ended]);
  assert.equal(child.exitCode, null, "The application has ended");
  return { url: `http://127.0.0.1:${port}`, child, ended };
}

// The second copy prefers the node that may be down.
const copies = [await start(urls), await start(urls.toReversed())];
const at = (copy: number, path: string): string => `${copies[copy % 2]?.url}${path}`;
const post = (copy: number, path: string, init = {}) =>
  fetch(at(copy, path), { ...init, method: "POST" });
const login = (copy: number, user: unknown, password = "demo") =>
  post(copy, "/login", {
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ user, password }),
  });
const me = async (copy: number, init: object) => await (await fetch(at(copy, "/me"), init)).json();
const statusesOf = async (count: number, send: (copy: number) => Promise<Response>) =>
  (await Promise.all(Array.from({ length: count }, (_, copy) => send(copy))))
    .map(({ status }) => status)
    .sort();

await check("a login and a logout on one copy hold on the other", async () => {
  const ann = cookieOf(await login(0, "ann"));
  assert.deepEqual(await me(1, ann), { user: "ann", ordersLeft: 3 });
  assert.equal((await post(1, "/logout", ann)).status, 204);
  assert.equal((await fetch(at(0, "/me"), ann)).status, 401);
  assert.equal((await login(0, { not: "a name" })).status, 400);
});

await check("five wrong passwords block a user, unless a right one comes first", async () => {
  await statusesOf(4, (copy) => login(copy, "bob", "guess"));
  assert.equal((await login(0, "bob")).status, 204);
  assert.deepEqual(
    await statusesOf(7, (copy) => login(copy, "bob", "guess")),
    [401, 401, 401, 401, 401, 429, 429],
  );
  const refused = await login(1, "bob");
  assert.equal(refused.status, 429);
  assert(Number(refused.headers.get("retry-after")) > 1);
});

const cat = cookieOf(await login(0, "cat"));

await check("an order that is sold out does not count", async () => {
  assert.deepEqual(await (await post(0, "/orders", cat)).json(), { error: "Sold out", stock: 0 });
  assert.deepEqual(await me(1, cat), { user: "cat", ordersLeft: 3 });
});

await check("the guide's commands print what their comments say", () => {
  const script = /^```sh\n(.*?)^```$/ms.exec(page)?.[1] ?? "";
  const here = script
    .replace(/^APP=.*/m, `APP=${at(0, "")}`)
    .replaceAll(/^curl/gm, "curl -sS --noproxy '*'");
  const { stdout, stderr } = spawnSync("bash", ["--norc", "-euc", here], {
    cwd: folder,
    encoding: "utf8",
  });
  assert.deepEqual([stdout, stderr], [script.match(/(?<=# ).*/g)?.join(""), ""]);
  assert.notEqual(stdout, "");
});

await check("restocking names the lock's holder, and happens once", async () => {
  const lock = await tryLock(client, "lock:restock", { owner: "night-job", leaseMs: 300_000 });
  const busy = await post(0, "/restock", cat);
  assert.deepEqual([busy.status, (await busy.json()).holder.owner], [409, "night-job"]);
  assert.equal(await lock?.release(), true);
  assert((await statusesOf(4, (copy) => post(copy, "/restock", cat))).includes(200));
  assert.equal(await client.getText("stock"), "10");
});

await check("a user gets three orders from both copies together", async () => {
  assert.deepEqual(
    await statusesOf(5, (copy) => post(copy, "/orders", cat)),
    [201, 201, 201, 429, 429],
  );
  assert.equal(await client.getText("stock"), "7");
});

await check("a flag closes the shop on both copies", async () => {
  await client.put("flag:closed", "true", { namespace: `${namespace}-flags` });
  for (const copy of [0, 1])
    await until(async () => (await (await post(copy, "/orders", cat)).text()).includes("closed"));
});

await check("the application ends by itself after SIGTERM", async () => {
  for (const { child } of copies) child.kill();
  for (const { ended } of copies) assert.deepEqual(await ended, [0, null]);
});

await check("the application type-checks", () => {
  const compilerOptions = {
    strict: true,
    noEmit: true,
    skipLibCheck: true,
    allowImportingTsExtensions: true,
    target: "esnext",
    module: "nodenext",
    types: ["node"],
  };
  writeFileSync(
    join(folder, "tsconfig.json"),
    JSON.stringify({ compilerOptions, files: ["app.mts"] }),
  );
  const { status, stdout } = spawnSync("tsc", ["-p", folder], { encoding: "utf8" });
  assert.deepEqual([stdout, status], ["", 0]);
});

finish();

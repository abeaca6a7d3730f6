/** Runs the steps of docs/guides/moving-in/ against real sources and a real node, and compares what is stored. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { text } from "node:stream/consumers";
import { makeAuthority, makeCertificate } from "../support/certificates.ts";
import { DevCluster, freeDevPort } from "../support/harness/dev-cluster.ts";
import { differences, type Stored } from "../support/harness/imported-values.ts";
import { installGyre } from "../support/harness/installed-gyre.ts";
import { freePorts } from "../support/harness/ports.ts";
import {
  fillRedis,
  HAS_REDIS,
  REDIS_PASSWORD,
  startRedis,
} from "../support/harness/redis-server.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";
import { systemDriver, temporaryDirectory } from "../support/sqlite-drivers.ts";
import { API_TOKEN, startWorkersKv } from "../support/workers-kv-server.ts";
import { DENO_CASES, writeDenoKv } from "./support/deno-database.ts";

const GUIDES = resolve(import.meta.dirname, "../../docs/guides/moving-in");
const directory = temporaryDirectory();
const cleanups: (() => unknown)[] = [];
let cluster: DevCluster;
let url: string;
let namespaces = 0;
/** Each test has its own namespace and working directory. */
let namespace: string;
let cwd: string;

beforeAll(async () => {
  const data = join(directory.path, "cluster");
  cluster = new DevCluster({ runtime: E2E_RUNTIME, data, port: await freeDevPort(1), nodes: 1 });
  await cluster.start();
  url = cluster.node(1).url;
  installGyre(directory.path);
});
beforeEach(useNewNamespace);
afterEach(() => Promise.all(cleanups.splice(0).map((cleanup) => cleanup())));
afterAll(async () => {
  await cluster.stop();
  directory.remove();
});

async function useNewNamespace(): Promise<void> {
  namespace = `moved-${namespaces++}`;
  cwd = join(directory.path, namespace);
  mkdirSync(cwd);
  const response = await fetch(`${url}/v1/namespaces/${namespace}`, {
    method: "PUT",
    headers: { "content-type": "application/json" },
    body: "{}",
  });
  expect(response.ok, await response.text()).toBe(true);
}

/** The sections of the README, by heading. Some of them are the guides for simple sources. */
const SECTIONS = new Map(
  readFileSync(join(GUIDES, "README.md"), "utf8")
    .split(/^#+ /m)
    .map((section) => [section.slice(0, section.indexOf("\n")), section]),
);

/** A guide is named by its file, or by its heading in the README. */
function stepsOf(guide: string): string {
  const prose = SECTIONS.get(guide) ?? readFileSync(join(GUIDES, guide), "utf8");
  const blocks = prose.matchAll(/^```sh\n([\s\S]*?)^```$/gm);
  return [...blocks].map(([, block]) => block).join("");
}

/** Returns stdout and stderr together. */
async function shell(script: string, wantedCode = 0): Promise<string> {
  const PATH = `${directory.path}/bin:${process.env["PATH"]}`;
  const child = spawn("bash", ["-euc", `exec 2>&1\n${script}`], {
    cwd,
    env: { ...process.env, PATH, GYRE_URL: url, GYRE_NAMESPACE: namespace },
  });
  const [output, [code]] = await Promise.all([text(child.stdout), once(child, "exit")]);
  expect(code, output).toBe(wantedCode);
  return output;
}

/** Begins a script whose imports accept these losses. */
function allowing(losses: string): string {
  return `gyre() { command gyre "$@" --allow-loss ${losses}; }\n`;
}

async function expectStored(expected: Readonly<Record<string, Stored>>): Promise<void> {
  expect(await differences(url, namespace, Object.entries(expected))).toEqual([]);
}

test("every guide with steps is run here", () => {
  const source = readFileSync(import.meta.filename, "utf8");
  const pages = readdirSync(GUIDES).filter((page) => page !== "README.md");
  const guides = [...pages, ...SECTIONS.keys()].filter((guide) => stepsOf(guide) !== "");
  expect(guides.filter((guide) => !source.includes(`stepsOf("${guide}")`))).toEqual([]);
});

test("the guides for JSON maps and CSV", async () => {
  await shell(stepsOf("A JSON map") + stepsOf("csv.md"));
  await expectStored({
    motd: { value: "Welcome" },
    limits: { value: '{"rate":1.50}' },
    banner: { value: "Sale, today", expiresMs: Date.UTC(2099, 0) },
    "007": { value: '{"sku":"007","name":"Lamp"}' },
  });
});

test("the guide for Workers KV, and then Gyre's own API as the source", async () => {
  const pair = { value: new Uint8Array([0, 0xff]), metadata: { by: "é" } };
  const source = await startWorkersKv([
    { name: "a/b c%", ...pair, expiration: 4e9 },
    { name: "text", value: "é" },
  ]);
  cleanups.push(source.close);
  await shell(`ACCOUNT_ID=account NAMESPACE_ID=namespace
    echo ${API_TOKEN} > cloudflare-token
    gyre() { command gyre "$@" --source-url ${source.url}; }
    ${stepsOf("workers-kv.md")}`);
  const expected = { "a/b c%": { ...pair, expiresMs: 4e12 }, text: { value: "é" } };
  await expectStored(expected);
  const address = `workers-kv://account/${namespace}`;
  await useNewNamespace();
  await shell(`gyre import ${address} --source-url ${url} --bulk-get`);
  await expectStored(expected);
});

test("the guide for unstorage", async () => {
  const output = await shell(`mkdir -p .data/kv/users
    (cd .data/kv; printf '\\0\\377' > users/7; printf '{}' > 'users/7$'; : > é; ln -s .. link; mkfifo pipe)
    ${allowing("links")}${stepsOf("An unstorage folder")}`);
  expect(output).toContain("skipped 2 (symbolic link or special file)");
  await expectStored({
    "users:7": { value: new Uint8Array([0, 0xff]) },
    "users:7$": { value: "{}" },
    é: { value: "" },
  });
});

test("a folder that may be a mistake needs --format, and its journal stays outside it", async () => {
  expect(await shell("printf 1 > .env; printf 2 > a:b; gyre import .", 1)).toContain("--format");
  const command = "gyre import . --format unstorage";
  await shell(`${command} --resume journal`, 2);
  expect(await shell(command, 1)).toContain('key "a:b"');
  expect(await shell(`mv a:b b; ${command} --resume ${cwd}.gyre-import`)).toContain(
    "1 imported, 1 before",
  );
  await expectStored({ ".env": { value: "1" }, b: { value: "2" } });
});

test("the guide for Deno KV stores every type, and leaves the file and its folder as they were", async () => {
  const path = join(cwd, "kv.sqlite3");
  const sets = DENO_CASES.map(([given]) => `all.set(${given});`);
  const close = await writeDenoKv(
    path,
    `const all = kv.atomic(); ${sets.join("")}
    await all.set(["ttl"], "t", { expireIn: 1e8 }).enqueue(1, { delay: 1e8 }).commit()`,
  );
  await close();
  const state = () => [readdirSync(cwd).sort(), readFileSync(path, "hex")];
  const before = state();
  expect(await shell(stepsOf("deno-kv.md"), 1)).toContain("--allow-loss queue,conversions");
  const output = await shell(allowing("queue,conversions") + stepsOf("deno-kv.md"));
  expect(state()).toEqual(before);
  expect(output).toContain('converted 1 (Date to ISO 8601 string): "map"');
  expect(output).toContain("1 message");
  const database = (await systemDriver()).open(path, { readOnly: true });
  const expiresMs = Number(
    database.prepare("SELECT max(expiration_ms) AS ms FROM kv").get()?.["ms"],
  );
  database.close();
  await expectStored({
    ...Object.fromEntries(DENO_CASES.map(([, key, value]) => [key, { value }])),
    ttl: { value: "t", expiresMs },
  });
});

test("a database that Deno has open is read with its log, and a value without a JSON form fails alone", async () => {
  cleanups.push(
    await writeDenoKv(join(cwd, "kv"), 'await kv.set(["a"], /x/); await kv.set(["b"], 1)'),
  );
  expect(await shell("gyre import kv", 1)).toContain('key "a": the value contains a RegExp');
  expect(await shell("gyre import kv --resume kv.gyre-import", 1)).toContain(
    "0 imported, 1 before, 1 failed",
  );
  await expectStored({ b: { value: "1" } });
});

test("the database of wrangler's local KV is refused by name", async () => {
  const database = (await systemDriver()).open(join(cwd, "kv.sqlite"), { readOnly: false });
  database.exec("CREATE TABLE _mf_entries (key TEXT PRIMARY KEY, blob_id TEXT)");
  database.close();
  expect(await shell("gyre import kv.sqlite", 1)).toContain("wrangler's local state");
});

describe.skipIf(!HAS_REDIS)("Redis", () => {
  test("the guide stores binary values and exact expiries, and names what it leaves out", async () => {
    const redis = await startRedis(cwd);
    cleanups.push(redis.stop);
    const expected = await fillRedis(redis, 2000);
    await redis.client.pipeline().hset("h", "a", 1).rpush("l", 1).select(3).set("x", 1).exec();
    // The documented rules, which allow no write.
    await redis.client.acl("SETUSER", "default", "-@all", "+@read", "+@connection", "+info");
    const output = await shell(`echo '${REDIS_PASSWORD}' > redis-password
      export DEBUG='*'
      ${allowing("types,databases")}${stepsOf("redis.md").replaceAll(/redis:\/\/[^/\s]+/g, redis.url)}`);
    for (const part of ['1 (type hash): "h"', '1 (type list): "l"', "database 3"])
      expect(output).toContain(part);
    expect(output).not.toContain(REDIS_PASSWORD);
    await expectStored(Object.fromEntries(expected));
  });

  test("TLS needs a certificate that is trusted", async () => {
    makeAuthority(cwd, "ca");
    makeCertificate(cwd, "localhost", "ca");
    const [port] = await freePorts(1);
    const flags = `--tls-port ${port} --tls-cert-file localhost.pem --tls-key-file localhost.key --tls-auth-clients no`;
    const redis = await startRedis(cwd, flags.split(" "));
    cleanups.push(redis.stop);
    await redis.client.set("a", "1");
    const command = `GYRE_SOURCE_SECRET='${REDIS_PASSWORD}' gyre import rediss://localhost:${port}`;
    expect(await shell(command, 3)).toContain("certificate");
    await shell(`NODE_EXTRA_CA_CERTS=ca.pem ${command}`);
    await expectStored({ a: { value: "1" } });
  });

  test("a client certificate is presented, and each mistake with it is named", async () => {
    for (const authority of ["ca", "other-ca"]) makeAuthority(cwd, authority);
    for (const name of ["localhost", "client"]) makeCertificate(cwd, name, "ca");
    makeCertificate(cwd, "stranger", "other-ca");
    const [port] = await freePorts(1);
    const flags = `--tls-port ${port} --tls-cert-file localhost.pem --tls-key-file localhost.key --tls-ca-cert-file ca.pem`;
    const redis = await startRedis(cwd, flags.split(" "));
    cleanups.push(redis.stop);
    await redis.client.set("a", "1");
    await shell(`cat client.pem client.key > both.pem
      openssl pkey -in client.key -aes256 -passout pass:secret -out encrypted.key`);
    const command = `NODE_EXTRA_CA_CERTS=ca.pem GYRE_SOURCE_SECRET='${REDIS_PASSWORD}' gyre import rediss://localhost:${port}`;
    const using = (cert: string, key: string) =>
      `--source-cert-file ${cert} --source-key-file ${key}`;
    for (const [given, code, reason] of [
      ["", 3, "wants a client certificate"],
      [using("stranger.pem", "stranger.key"), 3, "refuses the client certificate"],
      [using("client.pem", "stranger.key"), 2, "does not belong"],
      [using("client.pem", "encrypted.key"), 2, "encrypted"],
      [using("client.key", "client.pem"), 2, "want a certificate"],
      ["--source-cert-file client.pem", 2, "--source-key-file"],
      ["--source-cert-file both.pem --dry-run", 0, "1 item"],
      [using("client.pem", "client.key"), 0, "1 imported"],
    ] as const)
      expect(await shell(`${command} ${given}`, code)).toContain(reason);
    await expectStored({ a: { value: "1" } });
  });
});

/**
 * Runs docs/examples/app/ on Node, Deno and Bun, and in workerd, against three nodes that serve HTTPS. The guides'
 * commands set it up, so it has the namespaces and the token that a reader's would have. package.test.ts runs its own tests.
 */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { globSync, mkdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { promisify } from "node:util";
import { buildSync } from "esbuild";
import { createTestStore } from "../../runtimes/testing.ts";
import { createClient } from "../../src/client/client.ts";
import { copyExample, EXAMPLE } from "../support/example-app.ts";
import { installGyre } from "../support/harness/installed-gyre.ts";
import { ask, askWhenReady, until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import { CF_HEADER, startWorker, type Worker } from "../support/harness/workerd.ts";
import { testCertificate } from "../support/https.ts";

const ROOT = resolve(import.meta.dirname, "../..");
const WRANGLER = JSON.parse(readFileSync(join(EXAMPLE, "wrangler.json"), "utf8"));
/** workerd fires no cron triggers, so a request stands in for one. */
const WITH_CRON = `import worker from "./${WRANGLER.main}";
  const cron = (env) => worker.scheduled({}, env).then(() => new Response());
  export default { fetch: (request, env) => (request.url.endsWith("/cron") ? cron(env) : worker.fetch(request, env)) };`;
const [BUNDLE] = buildSync({
  stdin: { contents: WITH_CRON, resolveDir: EXAMPLE },
  bundle: true,
  format: "esm",
  external: ["node:*"],
  write: false,
}).outputFiles;
const REGIONS = ["eu", "us", "ap"];
const VISITORS = 4;
/** The visits that all visitors together complete before the kill, and again after it. */
const VISITS = 12;
const DAY_MS = 86_400_000;

const cluster = new ServeCluster({ nodes: 3, regions: REGIONS, https: true });
const copy = join(cluster.directory, "example");
const workers: Worker[] = [];
let adminToken = "";
let appToken = "";
let worker: Worker;

function blocksOf(guide: string, language: string): string[] {
  const text = readFileSync(join(ROOT, "docs/guides", guide), "utf8");
  return [...text.matchAll(/^```(\w+)\n([\s\S]*?)^```$/gm)]
    .filter((match) => match[1] === language)
    .map(([, , block = ""]) => block);
}

const [LOCAL_START = "", LOCAL_REQUESTS = "", ...MORE_RECIPES] = blocksOf("recipes.md", "sh");
const [DEPLOYMENT = "", ...MORE_PLATFORMS] = blocksOf("platforms.md", "sh");

/** Runs commands of a guide, and returns their output. In place of wrangler, a stub prints the token that it gets. */
async function run(commands: string, cwd = ROOT): Promise<string> {
  const stubs = `npx() { "$@"; }
    wrangler() { if [[ "$*" == "secret put GYRE_TOKEN "* ]]; then cat; fi; }`;
  const { stdout } = await promisify(execFile)("bash", ["-euc", `${stubs}\n${commands}`], {
    cwd,
    env: {
      ...process.env,
      PATH: `${cluster.directory}/bin:${ROOT}/node_modules/.bin:${process.env["PATH"]}`,
      GYRE_URL: cluster.node(0).url,
      GYRE_TOKEN: adminToken,
      no_proxy: "*",
    },
  });
  return stdout;
}

/** A new isolate, which knows nothing about the nodes' health. By default they are the cluster's. */
async function startExample(nodes?: Record<string, string[]>): Promise<Worker> {
  const urlsOf = (index: number) => [cluster.clientUrlOf(index).replace("127.0.0.1", "localhost")];
  const started = await startWorker({
    script: BUNDLE?.text ?? "",
    compatibilityDate: WRANGLER.compatibility_date,
    compatibilityFlags: WRANGLER.compatibility_flags,
    bindings: {
      NODES: nodes ?? Object.fromEntries(REGIONS.map((region, index) => [region, urlsOf(index)])),
      ...(nodes === undefined && { GYRE_TOKEN: appToken }),
    },
    ca: testCertificate().ca,
  });
  workers.push(started);
  return started;
}

/** Starts server.ts. `stop` sends SIGTERM, and returns the exit code. */
async function startServer(command: string) {
  const [runtime = "", ...flags] = command.split(" ");
  const env = {
    GYRE_URL: cluster.nodes.map(({ url }) => url).join(),
    GYRE_TOKEN: appToken,
    PORT: "0",
  };
  const child = spawn(join(ROOT, "node_modules/.bin", runtime), [...flags, "server.ts"], {
    cwd: copy,
    env: { ...process.env, ...env, DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1", no_proxy: "*" },
    stdio: ["ignore", "pipe", "inherit"],
    timeout: 180_000,
  });
  const ended = once(child, "exit");
  const [said] = await Promise.race([once(child.stdout, "data"), ended]);
  const url = /http:\S+/.exec(String(said))?.[0];
  if (url === undefined) throw new Error(`server.ts did not start on ${runtime}: ${said}`);
  const stop = async (): Promise<unknown> => {
    child.kill();
    return (await ended)[0];
  };
  return { url, log: () => "see above", stop };
}

beforeAll(async () => {
  await cluster.start();
  installGyre(cluster.directory);
  mkdirSync(copy);
  copyExample(copy);
  adminToken = await cluster.createAdminToken();
  const deployment = DEPLOYMENT.replace("https://gyre-eu-1.example.com", cluster.node(0).url);
  appToken = (await run(deployment)).trim();
  worker = await startExample();
  // The usage counters begin at 0 each midnight, UTC.
  const hasTime = () => (DAY_MS - (Date.now() % DAY_MS) > 120_000 ? true : undefined);
  await until("the next day", hasTime, 150_000);
});

afterAll(async () => {
  await Promise.all(workers.map((each) => each.stop()));
  await cluster.close();
});

type Server = Pick<Worker, "url" | "log">;

let visitors = 0;

/** A browser with its own cookie, and in a Worker its own IP address. */
class Visitor {
  readonly form = { name: "Tea", email: `ann${++visitors}@example.com`, password: "correct horse" };
  cookie = "";
  tenantId = "";
  at: Server;
  readonly #headers: Record<string, string>;

  constructor(at: Server, continent = "EU") {
    this.at = at;
    this.#headers = {
      [CF_HEADER]: JSON.stringify({ continent }),
      "cf-connecting-ip": `2001:db8::${visitors}`,
      "content-type": "application/json",
    };
  }

  /** Returns the body. Fails with the server's log unless the response has this status. */
  async expect(status: number, route: string, body?: object): Promise<string> {
    const [method = "", path] = route.split(" ");
    const headers = { ...this.#headers, cookie: this.cookie };
    const response = await fetch(this.at.url + path, {
      method,
      headers,
      body: body ? JSON.stringify(body) : null,
    });
    // The cookie outlives a logout, so that the session's deletion can be checked.
    this.cookie =
      /session=[\w.]+/.exec(response.headers.get("set-cookie") ?? "")?.[0] ?? this.cookie;
    const text = await response.text();
    if (response.status === status) return text;
    throw new Error(`${route} gave ${response.status}, want ${status}: ${text}\n${this.at.log()}`);
  }

  async signUp(): Promise<this> {
    this.tenantId = JSON.parse(await this.expect(201, "POST /signup", this.form)).tenantId;
    return this;
  }
}

/** Uses every route. The login is at the Worker, which shares the account and the session with `server`. */
async function useAndErase(server: Server, runJobs?: () => Promise<unknown>): Promise<void> {
  const visitor = await new Visitor(server).signUp();
  const { id } = JSON.parse(await visitor.expect(201, "POST /posts", { text: "Hello" }));
  await visitor.expect(204, "DELETE /session");
  visitor.at = worker;
  await visitor.expect(401, "GET /tenant");
  await visitor.expect(201, "POST /session", visitor.form);
  visitor.at = server;
  expect(JSON.parse(await visitor.expect(200, "GET /posts"))).toEqual([{ id, text: "Hello" }]);
  expect(JSON.parse(await visitor.expect(200, "GET /stats"))).toEqual({
    posts: 1,
    requestsToday: 4,
  });
  const admin = createClient({
    endpoints: cluster.node(0).url,
    token: adminToken,
    namespace: "board",
  });
  const keysLeft = () => admin.count({ prefix: `tenant:${visitor.tenantId}:` });
  expect(await keysLeft()).toBe(3);
  await visitor.expect(202, "DELETE /tenant");
  await visitor.expect(401, "GET /posts");
  await runJobs?.();
  await until("the job to erase the tenant", async () => (await keysLeft()) === 0 || undefined);
}

/** The regions whose node has served a delete while `act` ran. */
async function regionsDeletingIn(act: () => Promise<unknown>): Promise<string[]> {
  const headers = { authorization: `Bearer ${adminToken}` };
  const deletesAt = async ({ url }: { readonly url: string }): Promise<string> => {
    const metrics = (await askWhenReady(`${url}/metrics`, { headers })).body.toString();
    return String(metrics.match(/^gyre_http_requests_total\{.*operation="delete".*$/gm));
  };
  const before = await Promise.all(cluster.nodes.map(deletesAt));
  await act();
  const after = await Promise.all(cluster.nodes.map(deletesAt));
  return REGIONS.filter((_, index) => before[index] !== after[index]);
}

test("the recipes show only code of the example", () => {
  const unindented = (text: string): string => text.replaceAll(/^ +/gm, "");
  const files = globSync(join(EXAMPLE, "*.ts")).map((path) =>
    unindented(readFileSync(path, "utf8")),
  );
  const shown = blocksOf("recipes.md", "ts").flatMap((block) => unindented(block).split("\n\n"));
  expect(shown.length).toBeGreaterThan(8);
  expect(shown.filter((block) => !files.some((file) => file.includes(block)))).toEqual([]);
  expect([...MORE_RECIPES, ...MORE_PLATFORMS]).toEqual([]);
});

test("the recipes' commands repeat the setup, and print what their comments say", async () => {
  expect(LOCAL_START).toMatch(/^npx tsx server\.ts/m);
  await run(LOCAL_START.replace(/^npx tsx server\.ts.*/m, ""));
  const output = await run(LOCAL_REQUESTS.replace("http://127.0.0.1:3000", worker.url), copy);
  const comments = LOCAL_REQUESTS.match(/(?<=# ).*/g)?.join("");
  expect(output.replaceAll(/"[\da-f-]{32,}"/g, '"..."')).toBe(comments ?? "a comment");
});

test.each(["node", "deno run -A", "bun"])(
  "it runs on %s, and ends after SIGTERM",
  async (command) => {
    const server = await startServer(command);
    try {
      await useAndErase(server);
    } finally {
      expect(await server.stop()).toBe(0);
    }
  },
);

test("it runs in workerd", () =>
  useAndErase(worker, () => new Visitor(worker).expect(200, "GET /cron")));

test("the application's token cannot create a namespace", async () => {
  const headers = { authorization: `Bearer ${appToken}` };
  const url = `${cluster.node(0).url}/v1/namespaces/other`;
  expect((await ask(url, { method: "PUT", body: "{}", headers })).status).toBe(403);
});

test("a visitor's requests go to the nearest region", async () => {
  for (const [continent, region] of Object.entries({ EU: "eu", NA: "us", OC: "ap" })) {
    const visitor = await new Visitor(worker, continent).signUp();
    // A new isolate's delete is never hedged, so a busy machine cannot send it elsewhere.
    visitor.at = await startExample();
    expect(await regionsDeletingIn(() => visitor.expect(204, "DELETE /session"))).toEqual([region]);
  }
});

test("workerd sees the time and the outages of a test store", async () => {
  await using store = await createTestStore({
    namespaces: {
      board: { kind: "atomic" },
      "board-flags": {},
      "board-limits": { kind: "counters", windowSeconds: 60 },
      "board-usage": { kind: "counters", windowSeconds: 86_400 },
    },
  });
  const visitor = await new Visitor(
    await startExample({ eu: [await store.listen()], us: [], ap: [] }),
  ).signUp();
  const end = store.outage();
  await visitor.expect(503, "GET /tenant");
  end();
  await visitor.expect(200, "GET /tenant");
  await store.advance(DAY_MS);
  await visitor.expect(401, "GET /tenant");
});

// This kills a node, so it must come last.
test("every request is served while the node in use is killed, and nothing counts twice", async () => {
  const crowd = await Promise.all(
    Array.from({ length: VISITORS }, () => new Visitor(worker).signUp()),
  );
  let visits = 0;
  const keepVisiting = async (visitor: Visitor): Promise<number> => {
    let posts = 0;
    while (visits < 2 * VISITS) {
      await visitor.expect(201, "POST /posts", { text: "Hello" });
      await visitor.expect(200, "GET /tenant");
      posts++;
      // The other visitors are in the middle of their requests.
      if (++visits === VISITS) cluster.node(0).signal("SIGKILL");
    }
    return posts;
  };
  const posted = await Promise.all(crowd.map(keepVisiting));
  expect(await cluster.node(0).ended).toBe("SIGKILL");
  for (const [index, visitor] of crowd.entries()) {
    const { posts, requestsToday } = JSON.parse(await visitor.expect(200, "GET /stats"));
    expect(posts).toBe(posted[index]);
    expect(requestsToday).toBeLessThanOrEqual(2 * posts + 1);
  }

  // Once the isolate knows of the failure, it counts every request. A new isolate tries the dead node first.
  const later = await new Visitor(worker).signUp();
  expect(JSON.parse(await later.expect(200, "GET /stats")).requestsToday).toBe(1);
  later.at = await startExample();
  await later.expect(204, "DELETE /session");
  await later.expect(401, "GET /tenant");
  await new Visitor(await startExample()).signUp();
});

/** `gyre dev` with fake processes. test/e2e/dev.test.ts uses real ones. */
import { beforeEach, describe, expect, test } from "bun:test";
import { utf8Encode as utf8 } from "../../../../src/core/base/bytes.ts";
import { createFakePlatform, type FakePlatform } from "../../../support/cli-platform.ts";

let platform: FakePlatform;
/** The state that the fake nodes report. They run until they are signalled. */
let isFormed: boolean;
let isReady: boolean;

beforeEach(() => {
  isFormed = false;
  isReady = false;
  const fake = createFakePlatform();
  platform = Object.assign(fake, {
    spawnGyre: () => {
      const { promise: exited, resolve } = Promise.withResolvers<{ code: number; signal: null }>();
      return Promise.resolve({ pid: 1, exited, signal: () => resolve({ code: 0, signal: null }) });
    },
  });
  for (const port of [7101, 7102, 7103]) {
    platform.servers.set(`http://127.0.0.1:${port}`, ({ target }) =>
      Promise.resolve(
        target === "/readyz"
          ? new Response("", { status: isReady ? 200 : 503 })
          : Response.json({ layout: { formed: isFormed }, nodes: [] }),
      ),
    );
  }
});

function interrupt(): void {
  for (const listener of platform.stopListeners) listener("SIGINT");
}

/** Runs a cluster and interrupts it when its first node is asked for the third time. */
async function runInterrupted(nodes: number): Promise<number> {
  const url = "http://127.0.0.1:7101";
  const server = platform.servers.get(url);
  if (server === undefined) throw new Error("No server");
  let asked = 0;
  platform.servers.set(url, (request) => {
    if (++asked === 3) interrupt();
    return server(request);
  });
  return await platform.run("dev", "--nodes", String(nodes));
}

// Regression: the next run used another shape and printed `cluster ready`, but every put failed with 503.
test("a run that is stopped when the layout is formed, before any node is ready, fixes the shape", async () => {
  isFormed = true;
  expect(await runInterrupted(3)).toBe(0);
  expect(platform.outText()).toBe("");
  expect(await platform.run("dev", "--nodes", "1")).toBe(2);
  expect(platform.errText()).toContain("has 3 nodes in eu,us,ap, not 1");
});

test("a run that is stopped at the first ready line fixes the shape", async () => {
  isFormed = true;
  isReady = true;
  const { write } = platform.stdout;
  Object.assign(platform.stdout, {
    write: async (text: string) => {
      await write(text);
      interrupt();
    },
  });
  expect(await platform.run("dev", "--nodes", "3")).toBe(0);
  expect(platform.outText()).toMatch(/^node=1 .* ready\n/);
  expect(platform.outText()).not.toContain("cluster ready");
  expect(await platform.run("dev", "--nodes", "1")).toBe(2);
});

test("a run that is stopped before the layout is formed leaves the shape open", async () => {
  expect(await runInterrupted(3)).toBe(0);
  expect(await runInterrupted(1)).toBe(0);
  expect(platform.errText()).toBe(
    "Starting 3 nodes in eu,us,ap; data in data/\nStarting 1 node in eu; data in data/\n",
  );
});

// Regression: after a second `gyre dev --port` on a running cluster's directory failed, `--only N` used its ports.
test("a run whose nodes do not start leaves the ports of the cluster as they were", async () => {
  isFormed = true;
  expect(await runInterrupted(3)).toBe(0);
  const before = platform.stored.get("data/dev.json");
  Object.assign(platform, {
    spawnGyre: () =>
      Promise.resolve({
        pid: 1,
        exited: Promise.resolve({ code: 1, signal: null }),
        signal: () => undefined,
      }),
  });
  expect(await platform.run("dev", "--port", "7201")).toBe(1);
  expect(platform.stored.get("data/dev.json")).toEqual(before);
});

/** Marks these ports as in use. */
function take(...ports: number[]): void {
  Object.assign(platform, {
    isPortFree: (_: string, port: number) => Promise.resolve(!ports.includes(port)),
  });
}

test("a port that is taken is named, with others that are free", async () => {
  take(8102, 7203);
  expect(await platform.run("dev", "--nodes", "3")).toBe(1);
  expect(platform.errText()).toMatch(/^gyre dev: Port 8102 \(peers of node 2\) .*--port 7301\n$/);
  expect(platform.stored.size).toBe(0);
});

describe("a directory whose cluster runs", () => {
  beforeEach(async () => {
    isFormed = true;
    expect(await runInterrupted(3)).toBe(0);
    for (const number of [1, 2, 3]) {
      const self = `id-${number}`;
      platform.stored.set(`data/${number}/identity.json`, utf8(`{"nodeId": "${self}"}`));
      platform.servers.set(`http://127.0.0.1:${7100 + number}`, () =>
        Promise.resolve(Response.json({ self })),
      );
    }
  });

  // Regression: a node of the second run failed with the tail of the first run's JSON log.
  test.each([[], ["--port", "7301"]])(
    "is not started again with %j, and the first one is named",
    async (...port) => {
      take(7102, 8102);
      expect(await platform.run("dev", ...port)).toBe(1);
      expect(platform.errText()).toMatch(/node 2 .*http:\/\/127\.0\.0\.1:7102/);
    },
  );

  test("is distinguished from another program on its ports", async () => {
    take(7102);
    platform.servers.set("http://127.0.0.1:7102", () =>
      Promise.resolve(Response.json({ self: "x" })),
    );
    expect(await platform.run("dev")).toBe(1);
    expect(platform.errText()).toContain("Port 7102 (clients of node 2)");
  });

  test("does not restart a node that is still running", async () => {
    take(7102, 8102);
    expect(await platform.run("dev", "--only", "2")).toBe(1);
    expect(platform.errText()).toMatch(/Node 2 .*http:\/\/127\.0\.0\.1:7102\n/);
  });
});

test("a node that exits is reported with its own error, not that of an earlier run", async () => {
  const spawn = platform.spawnGyre;
  const log = (text: string) => platform.stored.set("data/1/log", utf8(text));
  log(
    'gyre serve: an old reason\n{"event":"node-listening"}\ngyre serve: Cannot open it. Start a newer Gyre.\n',
  );
  Object.assign(platform, {
    spawnGyre: async (options: Parameters<typeof spawn>[0]) => ({
      ...(await spawn(options)),
      exited: Promise.resolve({ code: 1, signal: null }),
    }),
  });
  expect(await platform.run("dev", "--nodes", "1")).toBe(1);
  expect(platform.errText()).toContain(
    "gyre dev: node 1 ended with exit code 1: Cannot open it. Start a newer Gyre.\nIts log: data/1/log\n",
  );
  log('gyre serve: an old reason\n{"event":"crashed"}\n');
  expect(await platform.run("dev", "--nodes", "1")).toBe(1);
  expect(platform.errText()).toContain(
    'ends with:\n  gyre serve: an old reason\n  {"event":"crashed"}\n',
  );
});

test("an unreadable dev.json does not advise removing the data", async () => {
  platform.stored.set("data/dev.json", utf8('{"nodes": 3, "shape": "of a later version"}'));
  expect(await platform.run("dev")).toBe(1);
  expect(platform.errText()).toContain("data/dev.json");
  expect(platform.errText()).not.toContain("remove");
});

// Only a warning, because scripts may rely on it.
test("a cluster begins with a warning beside the data of a single node", async () => {
  platform.stored.set("node/identity.json", utf8("{}"));
  await platform.run("dev", "--data", "node", "--only", "1");
  expect(platform.errText()).toMatch(/warning: .*gyre serve --data node/);
  platform.stored.set("node/dev.json", utf8("{}"));
  const before = platform.errText().length;
  await platform.run("dev", "--data", "node", "--only", "1");
  expect(platform.errText().slice(before)).not.toContain("warning");
});

/** The end of a node's log after it was removed from its cluster. */
const REMOVED = utf8('{"level":"warning","event":"removed-from-cluster"}\n');

describe("gyre dev --add", () => {
  /** The members that the fake cluster reports, and the rebalance requests that it has received. */
  let members: string[];
  let orders: string[];

  beforeEach(async () => {
    isFormed = true;
    expect(await runInterrupted(3)).toBe(0);
    members = ["id-1", "id-2", "id-3"];
    orders = [];
    for (const number of [1, 2, 3, 4]) {
      platform.stored.set(`data/${number}/identity.json`, utf8(`{"nodeId": "id-${number}"}`));
      platform.servers.set(`http://127.0.0.1:${7100 + number}`, ({ target }) =>
        Promise.resolve(respond(number, target)),
      );
    }
    take(7101, 8101, 7102, 8102, 7103, 8103);
  });

  function respond(number: number, target: string): Response {
    const isMember = members.includes(`id-${number}`);
    if (target === "/readyz") return new Response("", { status: isMember ? 200 : 503 });
    if (target.startsWith("/v1/cluster/")) {
      orders.push(target.slice("/v1/cluster/".length));
      // The node joins on the second request; the first one comes too early.
      if (target.endsWith("/apply") && orders.length > 3) members.push("id-4");
      return Response.json({ id: "join@1", state: "settled", newcomers: [], members: [] });
    }
    const nodes = members.map((id) => ({ id, state: "up", inLayout: true }));
    return Response.json({ clusterId: "c", self: `id-${number}`, layout: { formed: true }, nodes });
  }

  function settings(): unknown {
    return JSON.parse(new TextDecoder().decode(platform.stored.get("data/dev.json")));
  }

  /** Interrupts the program when it writes this text to stderr. */
  function interruptAt(text: string): void {
    const { write } = platform.stderr;
    Object.assign(platform.stderr, {
      write: async (data: string) => {
        await write(data);
        if (data.includes(text)) interrupt();
      },
    });
  }

  test("starts one more node and joins it, and the next run starts it too", async () => {
    interruptAt("It has its share of the data");
    expect(await platform.run("dev", "--add")).toBe(0);
    expect(platform.outText()).toMatch(
      /^node=4 region=eu url=http:\/\/127\.0\.0\.1:7104 .* ready$/m,
    );
    expect(orders).toEqual(["plan", "apply", "plan", "apply", "change"]);
    expect(settings()).toMatchObject({ nodes: 4, created: true });
  });

  // Regression: the next run left the new member down, which blocked the rebalance.
  test.each([
    ["after", 4, 4],
    ["before", 2, 3],
  ])(
    "stopped %s the node has joined, at request %d, the next run starts %d",
    async (_, at, nodes) => {
      platform.servers.set("http://127.0.0.1:7101", ({ target }) => {
        const response = respond(1, target);
        if (orders.length === at) interrupt();
        return Promise.resolve(response);
      });
      expect(await platform.run("dev", "--add")).toBe(0);
      expect(members).toHaveLength(nodes);
      expect(settings()).toMatchObject({ nodes });
    },
  );

  test("a node that leaves ends this, and is not started again", async () => {
    const { promise: exited, resolve } = Promise.withResolvers<{ code: number; signal: null }>();
    Object.assign(platform, {
      spawnGyre: () => Promise.resolve({ pid: 1, exited, signal: () => undefined }),
    });
    const { write } = platform.stderr;
    Object.assign(platform.stderr, {
      write: async (data: string) => {
        await write(data);
        if (!data.includes("It has its share")) return;
        platform.stored.set("data/4/log", REMOVED);
        resolve({ code: 0, signal: null });
      },
    });
    expect(await platform.run("dev", "--add")).toBe(0);
    expect(platform.errText()).toContain(
      "node=4 region=eu url=http://127.0.0.1:7104 has left the cluster",
    );
    expect(settings()).toMatchObject({ nodes: 4, gone: [4] });
    expect(await platform.run("dev", "--only", "4")).toBe(2);
    expect(platform.errText()).toContain('"4", which has left the cluster, want one of 1, 2, 3');
  });

  test.each([
    [["--add", "--nodes", "4"], 2, "Cannot use --nodes with --add"],
    [["--add", "--only", "4"], 2, "Cannot use --only with --add"],
    [["--add", "--data", "elsewhere"], 2, "elsewhere holds no"],
    [["--nodes", "4"], 2, "gyre dev --add"],
  ])("%j is refused", async (flags, code, message) => {
    expect(await platform.run("dev", ...flags)).toBe(code);
    expect(platform.errText()).toContain(message);
  });

  test("names GYRE_TOKEN when the cluster requires a token", async () => {
    for (const number of [1, 2, 3]) {
      const refuse = () => Promise.resolve(new Response("", { status: 401 }));
      platform.servers.set(`http://127.0.0.1:${7100 + number}`, refuse);
    }
    expect(await platform.run("dev", "--add")).toBe(1);
    expect(platform.errText()).toContain("GYRE_TOKEN");
  });

  test("shows how to start the cluster when it is not running", async () => {
    for (const number of [1, 2, 3]) platform.servers.delete(`http://127.0.0.1:${7100 + number}`);
    expect(await platform.run("dev", "--add")).toBe(1);
    expect(platform.errText()).toContain("dev --data data");
  });
});

test("a node that was removed while it was down is left out when the cluster starts again", async () => {
  isFormed = isReady = true;
  expect(await runInterrupted(3)).toBe(0);
  platform.servers.delete("http://127.0.0.1:7103");
  platform.stored.set("data/3/log", REMOVED);
  for (const number of [1, 2]) {
    platform.servers.set(`http://127.0.0.1:${7100 + number}`, ({ target }) => {
      const nodes = [1, 2].map((id) => ({ id: `id-${id}`, state: "up" }));
      const isProbe = target === "/readyz";
      return Promise.resolve(isProbe ? new Response("") : Response.json({ layout: {}, nodes }));
    });
  }
  const { spawnGyre } = platform;
  Object.assign(platform, {
    spawnGyre: (options: Parameters<typeof spawnGyre>[0]) =>
      options.logPath === "data/3/log"
        ? Promise.resolve({
            pid: 3,
            exited: Promise.resolve({ code: 1, signal: null }),
            signal: () => undefined,
          })
        : spawnGyre(options),
  });
  const { write } = platform.stderr;
  Object.assign(platform.stderr, {
    write: async (data: string) => {
      await write(data);
      if (data.includes("has left")) interrupt();
    },
  });
  expect(await platform.run("dev")).toBe(0);
  expect(platform.outText()).toContain("cluster ready");
  expect(platform.errText()).toContain(
    "node=3 region=ap url=http://127.0.0.1:7103 has left the cluster",
  );
});

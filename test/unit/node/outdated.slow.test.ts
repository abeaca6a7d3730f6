/** A node that serves from an outdated database, with shards that have no other owner. */
import { describe, expect, test } from "bun:test";
import { NO_ORDER } from "../../../src/cluster/rebalance/control.ts";
import type { Api } from "../../../src/http/openapi/api.ts";
import type { GyreNode } from "../../../src/node.ts";
import { createFakePlatform } from "../../support/cli-platform.ts";
import { COPY, ORIGINAL, Twins } from "../../support/twins.ts";

const KEYS = Array.from({ length: 12 }, (_, index) => `key${index}`);
const urlOf = (at: number): string => `http://127.0.0.1:${at + 1}`;

class Single extends Twins {
  /** The keys of `single` that the original and its copy own. */
  owned: readonly string[] = [];

  send(method: string, target: string, init: RequestInit = {}, at = 0): Promise<Response> {
    return this.cluster.settle(this.cluster.live.fetch(target, { method, ...init }, at));
  }

  async status(...request: Parameters<Single["send"]>): Promise<number> {
    return (await this.send(...request)).status;
  }

  async create(name: string, fields: object = {}): Promise<void> {
    const body = JSON.stringify({ policy: { n: 1 }, ...fields });
    const init = { body, headers: { "content-type": "application/json" } };
    expect(await this.status("PUT", `/v1/namespaces/${name}`, init)).toBe(201);
    await this.cluster.pass(2_000);
  }

  /** The distinct statuses of one request for each key. */
  async statuses(
    method: string,
    targetOf: (key: string) => string,
    {
      keys = this.owned,
      at = 0,
      ...init
    }: RequestInit & { keys?: readonly string[]; at?: number } = {},
  ): Promise<number[]> {
    const found = new Set<number>();
    for (const key of keys) found.add(await this.status(method, targetOf(key), init, at));
    return [...found].sort();
  }

  gets(namespace = "single", keys = this.owned): Promise<number[]> {
    return this.statuses("GET", (key) => `/v1/kv/${namespace}/${key}`, { keys });
  }

  async fill(): Promise<void> {
    for (const namespace of ["default", "single"]) {
      const targetOf = (key: string) => `/v1/kv/${namespace}/${key}?consistency=all&sloppy=false`;
      expect(await this.statuses("PUT", targetOf, { keys: KEYS, body: "v" })).toEqual([204]);
    }
    await this.cluster.pass(3_000);
  }

  /** Sets `owned`. REQUIRES: neither the original nor its copy responds. */
  async findOwned(): Promise<void> {
    const owned: string[] = [];
    for (const key of KEYS) if ((await this.gets("single", [key]))[0] === 503) owned.push(key);
    expect(owned.length).toBeGreaterThan(0);
    this.owned = owned;
  }

  async gyre(...argv: string[]): Promise<{ readonly code: number; readonly text: string }> {
    const platform = createFakePlatform();
    platform.servers.set(this.cluster.live.url, this.cluster.live.server);
    let code: number | undefined;
    const running = platform.run(...argv).then((exitCode) => {
      code = exitCode;
    });
    // The command waits for real turns of the event loop, and the nodes for virtual time.
    while (code === undefined) {
      await this.cluster.pass(10);
      await new Promise((resolve) => setImmediate(resolve));
    }
    await running;
    return { code, text: platform.outText() + platform.errText() };
  }

  /** The events of ten seconds. A `sync` would say that the reader has every key. */
  async watch(namespace: string): Promise<string> {
    const { body } = await this.send("GET", `/v1/watch/${namespace}?state=true`);
    let events = "";
    const decoder = new TextDecoder();
    const write = (chunk: Uint8Array): void => {
      events += decoder.decode(chunk);
    };
    void body?.pipeTo(new WritableStream({ write }));
    await this.cluster.pass(10_000);
    return events;
  }

  lastError(at: number, event: string) {
    return this.errors.findLast((error) => error.at === at && error.event === event)?.fields;
  }

  /** A copy replaces the paused original, and takes writes. The original then takes over while the copy is paused. */
  async takeOver(meanwhile = () => Promise.resolve()): Promise<void> {
    const { silent, live } = this.cluster;
    silent.add(ORIGINAL);
    this.copyDisk();
    live.add("eu");
    await this.supervise(20);
    await meanwhile();
    await this.fill();
    silent.add(COPY);
    await this.findOwned();
    silent.delete(ORIGINAL);
    await this.supervise(40);
    expect(await this.isReady(ORIGINAL)).toBe(true);
  }
}

async function start(): Promise<Single> {
  const twins = new Single();
  await twins.cluster.settle(twins.cluster.live.ready());
  await twins.cluster.pass(5_000);
  return twins;
}

async function takenOver(): Promise<Single> {
  const twins = await start();
  await twins.create("single");
  await twins.takeOver();
  return twins;
}

describe("a superseded database that takes over during a pause", () => {
  test("serves nothing of the shards that only it owns, also after a restart", async () => {
    const twins = await start();
    await twins.create("single");
    await twins.create("exact", { kind: "atomic" });
    await twins.create("hits", { kind: "counters", windowSeconds: 3_600 });
    await twins.takeOver();
    twins.restart(ORIGINAL);
    await twins.supervise(15);
    expect(await twins.gets("default", KEYS)).toEqual([200]);
    expect(await twins.gets("single", KEYS)).toEqual([200, 503]);
    for (const at of [0, ORIGINAL]) {
      const single = (key: string) => `/v1/kv/single/${key}?consistency=one`;
      expect(await twins.statuses("GET", single, { at })).toEqual([503]);
      for (const headers of [{}, { "if-none-match": "*" }]) {
        expect(await twins.statuses("PUT", single, { at, headers, body: "w" })).toEqual([503]);
      }
      expect(await twins.statuses("DELETE", single, { at })).toEqual([503]);
      const ops = twins.owned.map((key) => ({ op: "put", key, value: "eA==" }));
      const init = {
        body: JSON.stringify({ ops }),
        headers: { "content-type": "application/json" },
      };
      const batch = await twins.send("POST", "/v1/batch/single", init, at);
      expect(await batch.json()).toMatchObject({ results: ops.map(() => ({ status: 503 })) });
      expect(await twins.status("GET", "/v1/keys/single", {}, at)).toBe(503);
      expect(await twins.status("GET", "/v1/keys/default", {}, at)).toBe(200);
    }
    for (const namespace of ["exact", "hits"]) {
      const add = (key: string) => `/v1/kv/${namespace}/${key}?add=1`;
      expect(await twins.statuses("POST", add, { keys: KEYS })).toEqual([200, 503]);
      expect(await twins.gets(namespace, KEYS)).toEqual([200, 503]);
    }
    expect(await twins.watch("default")).toContain("event: sync");
    expect(await twins.watch("single")).not.toContain("event: sync");
    const page = await (await twins.send("GET", "/v1/cluster/backup/records")).text();
    expect(JSON.parse(page.split("\n")[0] ?? "").gaps).not.toEqual([]);
  });

  test("names the process to keep, and reports absence only once an operator has agreed", async () => {
    const twins = await takenOver();
    const keep = `Keep the directory of the process that ran as this node at ${urlOf(COPY)}`;
    expect(twins.lastError(ORIGINAL, "database-outdated")).toMatchObject({
      namespaces: "single",
      otherAddress: urlOf(COPY),
      advice: expect.stringContaining(keep),
    });
    const refusal = await twins.send("GET", `/v1/kv/single/${twins.owned[0]}`);
    expect(await refusal.text()).toContain("outdated database");
    for (const argv of [["status", "--check"], ["doctor"], ["cluster", "accept-gaps"]]) {
      const { code, text } = await twins.gyre(...argv);
      expect(text.replaceAll(/\s+/g, " ")).toContain(keep);
      expect(code).not.toBe(0);
    }
    expect(await twins.gets()).toEqual([503]);
    twins.kill(COPY);
    expect((await twins.gyre("cluster", "accept-gaps", "--yes")).code).toBe(0);
    expect(await twins.gets()).toEqual([404]);
    twins.restart(ORIGINAL);
    await twins.cluster.pass(15_000);
    expect(await twins.gets()).toEqual([404]);
    expect((await twins.gyre("status", "--check")).code).toBe(0);
  });

  test.each(["was stopped", "has resumed", "runs beside it"])(
    "gives way without loss to the later directory, whose process %s",
    async (fate) => {
      const twins = await takenOver();
      if (fate === "was stopped") twins.kill(COPY);
      twins.cluster.silent.clear();
      await twins.cluster.pass(10_000);
      if (fate === "runs beside it") {
        twins.restart(COPY);
        await twins.cluster.pass(5_000);
        const logged = twins.lastError(COPY, "node-id-in-use");
        expect(logged).toMatchObject({ advice: expect.stringContaining("Keep this one") });
      }
      twins.kill(ORIGINAL);
      twins.restart(COPY);
      await twins.withoutSupervisor(40, COPY);
      expect((await twins.gyre("status")).text).toContain("Keep this directory");
      expect((await twins.gyre("cluster", "accept-gaps", "--yes")).code).toBe(0);
      expect(await twins.gets("single", KEYS)).toEqual([200]);
    },
  );

  test("has gaps in a namespace that was created after it, until that is deleted", async () => {
    const twins = await start();
    await twins.takeOver(() => twins.create("single"));
    expect(await twins.gets()).toEqual([503]);
    expect(await twins.status("DELETE", "/v1/namespaces/single")).toBe(204);
    await twins.cluster.pass(5_000);
    await twins.create("single");
    expect(await twins.gets()).toEqual([404]);
  });

  test("is no source of a rebalance, which would hand its gaps to a node that knows nothing of them", async () => {
    const twins = await takenOver();
    const { nodeId, rebalancer } = twins.cluster.live.nodes[ORIGINAL] as GyreNode;
    const order = { ...NO_ORDER, leave: [nodeId], acceptsFewerCopies: true };
    expect((await twins.cluster.settle(rebalancer.order(order, null))).status).toBe("ordered");
    const state = async () =>
      ((await (await twins.send("GET", "/v1/cluster")).json()) as Api<"Cluster">).layout.state;
    await twins.cluster.pass(40_000);
    expect([await state(), await twins.gets()]).toEqual(["changing", [503]]);
    expect(await twins.status("POST", "/v1/cluster/accept-gaps")).toBe(200);
    await twins.cluster.pass(40_000);
    expect([await state(), await twins.gets()]).toEqual(["stable", [404]]);
  });
});

describe("a database whose rollback a peer detects", () => {
  test("stays down until it is restarted, because it may have been started by mistake", async () => {
    const twins = await start();
    const revert = twins.snapshot(ORIGINAL);
    twins.restart(ORIGINAL);
    await twins.cluster.pass(10_000);
    revert();
    twins.restart(ORIGINAL);
    await twins.withoutSupervisor(20, ORIGINAL);
    expect(twins.lastError(ORIGINAL, "database-is-a-copy")).toBeDefined();
    expect(twins.cluster.live.away.has(ORIGINAL)).toBe(true);
  });

  test("does not report the keys that only it had as absent", async () => {
    const twins = await start();
    await twins.create("single");
    const revert = twins.snapshot(ORIGINAL);
    await twins.fill();
    revert();
    await twins.findOwned();
    await twins.supervise(30, [ORIGINAL]);
    expect(await twins.isReady(ORIGINAL)).toBe(true);
    expect(await twins.gets()).toEqual([503]);
    expect(await twins.gets("default", KEYS)).toEqual([200]);
  });

  test("needs no operator if all its shards have other owners", async () => {
    const twins = await start();
    const revert = twins.snapshot(ORIGINAL);
    expect(await twins.put(ORIGINAL, "later", "all")).toBe(204);
    await twins.cluster.pass(3_000);
    revert();
    await twins.supervise(30, [ORIGINAL]);
    expect(twins.lastError(ORIGINAL, "database-is-a-copy")).toBeDefined();
    await twins.create("single");
    expect(await twins.gets("single", KEYS)).toEqual([404]);
  });
});

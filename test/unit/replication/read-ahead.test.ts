/** Who asks for pages, and what is checked after the wait for them. */
import { beforeEach, describe, expect, spyOn, test } from "bun:test";
import {
  type MessageContext,
  PeerError,
  type WireFields,
} from "../../../src/cluster/peers/wire/peer-channel.ts";
import { utf8Decode } from "../../../src/core/base/bytes.ts";
import { MESSAGE_LIFE_MS } from "../../../src/core/base/limits.ts";
import type { CausalRecord } from "../../../src/core/records/version.ts";
import { readChangedKeys } from "../../../src/replication/backup/read-changes.ts";
import { READ_SLICE } from "../../../src/replication/get/read-slice-message.ts";
import { encodeRead, encodeWrite } from "../../../src/replication/messages/data-messages.ts";
import { HeldPages } from "../../support/held-pages.ts";
import { ListCluster } from "../../support/list-cluster.ts";
import type { MessageName } from "../../support/peer-messages.ts";
import { RebalancingRing } from "../../support/rebalancing-ring.ts";
import { Sources } from "../../support/watch-sources.ts";

const ALL = { consistency: { level: "all" } } as const;
let c: ListCluster;
let ring: RebalancingRing;
/** Of node 0. */
let pages: HeldPages;

/** Four nodes. The first three own everything. */
beforeEach(() => {
  c = new ListCluster(["eu", "eu", "eu", "eu"]);
  ring = new RebalancingRing(c);
  ring.give([0, 1, 2]);
  pages = pagesOf(0, true);
});

function pagesOf(index: number, isHolding = false): HeldPages {
  const held = Object.assign(new HeldPages(c.clock), { isHolding });
  c.node(index).store.readAhead = held.readAhead;
  return held;
}

const pass = (ms: number): Promise<void> => c.clock.run(c.clock.monotonicMs() + ms);
const put = (value: string) => c.node(0).coordinator.put(c.putRequest("k", value, ALL));
/** Node 0 keeps reading pages, but each takes a second. */
const fallBehind = (): void => pages.keepReading(100, 1_000);
const rowCounts = (): number[] => c.nodes.map(({ store }) => store.rows.size);

/** Time passes without timers, as in a paused process. */
function pause(ms: number): void {
  const now = c.clock.monotonicMs.bind(c.clock);
  c.clock.monotonicMs = () => now() + ms;
}

describe("a coordinator", () => {
  test("keeps the order of a key's puts, also if read-ahead ends meanwhile", async () => {
    const puts = [put("first"), put("second")];
    pages.times.isOn = false;
    puts.push(put("third"));
    await pass(10);
    expect(rowCounts()).toEqual([0, 0, 0, 0]);
    pages.release();
    await c.settle(Promise.all(puts));
    const siblings = c.node(1).store.rows.get(c.key("k").id)?.record.siblings;
    expect(siblings?.map(({ value }) => utf8Decode(value as Uint8Array))).toEqual(["third"]);
  });

  test("serves requests although the fetches of all owners hang", async () => {
    for (const index of [1, 2]) pagesOf(index, true);
    const terms = { ...ALL, sloppy: false };
    expect((await c.put(0, "k", "v", terms)).status).toBe("ok");
    expect((await c.get(0, "k", terms)).status).toBe("ok");
    expect((await c.list()).pages).toEqual([["k"]]);
  });

  test("refuses a put that its slow disk cannot serve in time, and stores nothing", async () => {
    fallBehind();
    expect((await c.settle(put("v"))).status).toBe("overloaded");
    expect(rowCounts()).toEqual([0, 0, 0, 0]);
  });

  test("lists from other nodes while its own disk is behind", async () => {
    await c.put(0, "cached", "v", ALL);
    fallBehind();
    const scan = spyOn(c.node(0).store, "scan");
    expect((await c.list()).pages).toEqual([["cached"]]);
    await pass(5_000);
    expect([pages.asked, scan.mock.calls]).toEqual([["key order"], []]);
  });

  test("sends cached keys apart from cold ones, and only while it reads ahead", async () => {
    pages.release();
    const { coordinator, sent, store } = c.node(0);
    store.isTight = false;
    const keys = ["a", "cached1", "b", "cached2"];
    const marks = async (): Promise<string[]> => {
      sent.length = 0;
      await c.settle(Promise.all(keys.map((key) => coordinator.put(c.putRequest(key, "v", ALL)))));
      await c.settle(Promise.all(keys.map((key) => coordinator.get(c.getRequest(key, ALL)))));
      const kinds = sent.map(({ fields, isCached = false }) => {
        const names = keys.filter((key) => fields.flat().includes(key));
        return `${isCached} ${[...new Set(names.map((name) => name.startsWith("cached")))]}`;
      });
      return [...new Set(kinds)].sort();
    };
    expect(await marks()).toEqual(["false false", "true true"]);
    pages.times.isOn = false;
    expect((await marks()).filter((mark) => mark.startsWith("true"))).toEqual([]);
  });

  test("stores nothing if the deadline has passed during the wait", async () => {
    const outcome = put("v");
    pause(5_001);
    pages.release();
    expect((await c.settle(outcome)).status).toBe("overloaded");
    expect(rowCounts()).toEqual([0, 0, 0, 0]);
  });

  test("uses the layout that it has after the wait", async () => {
    const outcome = put("v");
    ring.give([1, 2, 3]);
    pages.release();
    expect((await c.settle(outcome)).status).toBe("ok");
    expect(rowCounts()).toEqual([0, 1, 1, 1]);
  });
});

describe("a replica", () => {
  /** The response of a node, or the code of its refusal. */
  async function send(
    kind: MessageName,
    fields: WireFields,
    terms: Partial<MessageContext> = {},
    to = 0,
  ): Promise<unknown> {
    const context = {
      from: c.node(1).id,
      timeoutMs: 5_000,
      diesMs: c.clock.monotonicMs() + 5_000,
      ...terms,
    };
    try {
      return await c.node(to).handlers[kind]?.(fields, context);
    } catch (error) {
      return (error as { readonly code: string }).code;
    }
  }

  test.each([
    ["expired", () => pause(5_001)],
    ["stale_layout", () => ring.give([1, 2, 3])],
    ["overloaded", () => void Object.assign(c.node(0).store, { isFlooded: true })],
  ])("refuses a write with %s if the cause arose during the wait", async (code, cause) => {
    await c.put(1, "cached", "v", ALL);
    const record = c.node(1).store.rows.get(c.key("cached").id)?.record as CausalRecord;
    const response = send("write", encodeWrite(ring.document.version, c.key("k"), record));
    cause();
    pages.release();
    expect(await c.settle(response)).toBe(code);
    expect(c.node(0).store.rows.has(c.key("k").id)).toBe(false);
  });

  test("refuses a forwarded put whose deadline has passed during the wait", async () => {
    await c.put(3, "k", "v");
    const fields = c.node(3).sent.find(({ kind }) => kind === "forward")?.fields ?? [];
    const response = send("forward", fields, { timeoutMs: 100, diesMs: Number.POSITIVE_INFINITY });
    pause(101);
    pages.release();
    expect(await c.settle(response)).toBe("expired");
  });

  test("shows no row if it has lost the right to during the wait", async () => {
    const response = send("read", encodeRead(ring.document.version, c.key("k"), 0, null));
    c.unsure.add(c.node(0).id);
    expect(await c.settle(response)).toBe("not_ready");
  });

  test("tells a watcher of a rebuild that began during the wait", async () => {
    await c.put(0, "cached", "v");
    const page = new Sources(c).ask(1, 0);
    await c.clock.runUntil(() => pages.asked.length > 0, 1_000, "the fetch");
    c.node(0).replication.rebuild.beforeOverwrite(c.key("k"));
    pages.release();
    expect((await c.settle(page))?.isRebuilding).toBe(true);
  });

  test("that is behind never writes a row that it has not fetched, and refuses before the sender gives up", async () => {
    fallBehind();
    expect((await c.put(1, "k", "v")).status).toBe("ok");
    const fields = c.node(1).sent.find(({ kind }) => kind === "write")?.fields ?? [];
    const sentMs = c.clock.monotonicMs();
    expect(await c.settle(send("write", fields))).toBe("overloaded");
    expect(c.clock.monotonicMs() - sentMs).toBe(3_750);
    expect(c.node(0).store.rows.size).toBe(0);
  });

  test("that is behind takes a write once it has fetched the row", async () => {
    fallBehind();
    const outcome = c.node(1).coordinator.put(c.putRequest("k", "v", ALL));
    await pass(3_000);
    expect(c.node(0).store.rows.size).toBe(0);
    pages.release();
    expect((await c.settle(outcome)).status).toBe("ok");
    expect(c.node(0).store.rows.size).toBe(1);
  });

  test.each([
    ["forward", {}],
    ["pass", { kind: { kind: "atomic" } }],
  ] as const)(
    "that is behind refuses a %s, and its second copy as a duplicate",
    async (name, options) => {
      c = new ListCluster(["eu", "eu", "eu", "eu"], 3, options);
      new RebalancingRing(c).give([0, 1, 2]);
      await c.put(3, "k", "v");
      const { to, fields = [] } = c.node(3).sent.find((sent) => sent.kind === name) ?? {};
      const other = [0, 1, 2].find((index) => c.node(index).id !== to) as number;
      pagesOf(other, true).keepReading(100, 1_000);
      for (const code of ["overloaded", "duplicate"]) {
        const diesMs = c.clock.monotonicMs() + MESSAGE_LIFE_MS;
        expect(await c.settle(send(name, fields, { diesMs }, other))).toBe(code);
      }
    },
  );

  const readSlice = (...keys: string[]): WireFields =>
    READ_SLICE.request.encode({
      layoutVersion: ring.document.version,
      namespace: c.namespace.id,
      bodyBytesMax: 100,
      flat: keys.flatMap((key) => [key, null]),
    });

  test("soon sends the cached keys of a message, without its cold one", async () => {
    const responses: unknown[] = [];
    void send("readSlice", readSlice("cached", "cold")).then((one) => responses.push(one));
    await pass(105);
    expect(responses).toEqual([[expect.any(Array), null]]);
  });

  test("keeps a message of cold keys together", async () => {
    const response = send("readSlice", readSlice("cold1", "cold2"));
    await pass(500);
    pages.release();
    expect(await c.settle(response)).toEqual([expect.any(Array), expect.any(Array)]);
  });

  test("answers a read that must not wait at once, if half of its keys are cached", () => {
    const context = {
      from: c.node(1).id,
      timeoutMs: 5_000,
      diesMs: 5_000,
      mustNotWait: true,
    } as const;
    const copy = (...keys: string[]) =>
      c.node(0).handlers["readSlice"]?.(readSlice(...keys), context);
    expect(copy("cached", "cold")).toEqual([expect.any(Array), null]);
    expect(() => copy("cached", "cold1", "cold2")).toThrow(PeerError);
    expect(pages.asked).toEqual([]);
  });

  test("acknowledges the cached rows of a message without its cold one, which follows alone", async () => {
    fallBehind();
    c.node(1).store.isTight = false;
    const done: string[] = [];
    for (const key of ["cold", "cached"]) {
      const request = c.putRequest(key, "v", { ...ALL, sloppy: false });
      void c
        .node(1)
        .coordinator.put(request)
        .then(({ status }) => done.push(`${key} ${status}`));
    }
    await pass(200);
    expect(c.node(1).sent.map(({ kind }) => kind)).toEqual(["writeSlice", "writeSlice", "write"]);
    expect([done, c.node(0).store.rows.size]).toEqual([["cached ok"], 1]);
    pages.release();
    await pass(10);
    expect([done, pages.asked]).toEqual([["cached ok", "cold ok"], ["write cold"]]);
  });
});

describe("pages are fetched", () => {
  beforeEach(() => pages.release());

  test.each(["single", "batched"])("by all owners for %s puts and gets", async (kind) => {
    const owners = [pages, pagesOf(1), pagesOf(2)];
    const { coordinator } = c.node(0);
    const terms = { ...ALL, ...(kind === "batched" && { isBulk: true }) };
    const keys = ["a", "b", "cached"];
    await c.settle(Promise.all(keys.map((key) => coordinator.put(c.putRequest(key, "v", terms)))));
    await c.settle(Promise.all(keys.map((key) => coordinator.get(c.getRequest(key, terms)))));
    for (const { asked } of owners)
      expect(asked).toEqual(["write a", "write b", "read a", "read b"]);
  });

  test("by the owner that a put is forwarded to, and not by its sender", async () => {
    const all = [pages, pagesOf(1), pagesOf(2), pagesOf(3)];
    await c.put(3, "k", "v", ALL);
    expect(all.map(({ asked }) => asked.join())).toEqual(["write k", "write k", "write k", ""]);
  });

  test("by all voters of an atomic key", async () => {
    c = new ListCluster(["eu", "eu"], 2, { kind: { kind: "atomic" } });
    const voters = [pagesOf(0), pagesOf(1)];
    expect((await c.put(0, "k", "v")).status).toBe("ok");
    for (const { asked } of voters) expect(asked).toContain("write k");
  });

  test("by each node that scans for a list", async () => {
    const peer = pagesOf(1);
    await c.list();
    expect([pages.asked, peer.asked]).toEqual([["key order"], ["key order"]]);
  });

  test("by the source and the receiver of a shard", async () => {
    await c.put(0, "k", "v", ALL);
    const sources = [pages, pagesOf(1), pagesOf(2)];
    const receiver = pagesOf(3);
    ring.begin([1, 2, 3]);
    ring.adopt();
    const copier = c.node(3).shardTransfer.workers.find(({ name }) => name === "copier");
    await c.settle(copier?.step());
    expect(sources.flatMap(({ asked }) => asked)).toContain("ring order");
    expect(receiver.asked).toContain("write k");
  });

  test("once for the overlapping slices of an incremental backup", async () => {
    const { coordinator, replication } = c.node(0);
    await c.settle(
      Promise.all(
        Array.from({ length: 130 }, (_, i) => coordinator.put(c.putRequest(`cached${i}`, "v"))),
      ),
    );
    const after = { namespace: 0, keyBytes: new Uint8Array(0) };
    const request = {
      layoutVersion: ring.document.version,
      owned: true,
      since: null,
      after,
      until: null,
      rowsMax: 1_000,
    };
    const { names } = await c.settle(readChangedKeys(replication, ring.layout, request));
    expect([names.length, pages.asked]).toEqual([130, ["key order"]]);
  });
});

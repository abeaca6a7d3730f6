/** Schedules about the continuations of lists, and about lists within a partition key. */
import { ALL_NAMES, rangeOfPrefix } from "../partition-keys.ts";
import { STRICT_READ } from "../terms.ts";
import { A, B, C, D, type Schedule, WORKLOAD, Z } from "./schedule.ts";

const STEMS = ["", "a:", "b:", "c:"];

export const LIST_SCHEDULES = [
  {
    // A needs one of its peers for the first two keys, and its own rows for one of the last two.
    name: "continued-lists",
    owners: [A, B, C],
    world: { workload: { ...WORKLOAD, keys: 4 }, listQuotaRows: 1 },
    async play(stage) {
      const { world } = stage;
      const on = (index: number) => ({ key: world.ledger.key(`key-${index}`) });
      await stage.write([B, C], STRICT_READ, "put", on(0));
      await stage.write([B, C], STRICT_READ, "put", on(1));
      await stage.write([A, C], STRICT_READ, "put", on(2));
      await stage.write([A, B], STRICT_READ, "put", on(3));
      await stage.list(A, { level: "one" });
      await stage.list(A);
      await stage.list(A, { reverse: true });
      // The peer crashes when its continuation is sent.
      const scanned: number[] = [];
      stage.traffic.lose(({ kind, from, to }) => {
        if (kind !== "scan" || from !== A || scanned.push(to) !== 2) return false;
        world.clock.after(0, () => world.crash(to));
        return false;
      });
      await stage.list(A);
    },
  },
  {
    // A has missed a delete that its peers leave out of their scans. Then the key returns, in the middle of their runs.
    name: "lists-over-dead-runs",
    owners: [A, B, C],
    world: { workload: { ...WORKLOAD, keys: 3 }, deadRunRows: 1 },
    async play(stage) {
      const keys = [0, 1, 2].map((index) => stage.world.ledger.key(`key-${index}`));
      const key = stage.world.ledger.key("key-1");
      for (const one of keys) {
        await stage.write([B, A, C], STRICT_READ, "put", { key: one });
        await stage.write(one === key ? [B, C] : [B, A, C], STRICT_READ, "delete", { key: one });
      }
      const listAll = async (): Promise<void> => {
        for (const node of [A, B, C]) await stage.list(node, { reverse: node === B });
      };
      await listAll();
      await stage.write([B, C], STRICT_READ, "put", { key });
      await listAll();
    },
  },
  {
    // A's scans are slow. The value is alive at their time, but has become part of a run when they arrive.
    name: "lists-over-expired-runs",
    owners: [A, B, C],
    world: { deadRunRows: 1, requestTimeoutMs: 8_000 },
    async play(stage) {
      await stage.write([B, A, C], STRICT_READ, "put", { ttlSeconds: 1 });
      for (const node of [A, B]) await stage.list(node);
      const slow = stage.traffic.hold(({ kind, from }) => kind === "scan" && from === A);
      const page = { key: stage.key, range: ALL_NAMES, reverse: false, limit: 8, level: null };
      stage.workload.list(page, A);
      await stage.allow(undefined, 1_500);
      for (const node of [B, C]) await stage.list(node);
      slow.lift();
      await stage.allow();
    },
  },
  {
    // A misses a delete and a put. Then a value expires.
    name: "counts",
    owners: [A, B, C],
    world: { workload: { ...WORKLOAD, keys: 4 } },
    async play(stage) {
      const on = (index: number) => ({ key: stage.world.ledger.key(`key-${index}`) });
      const countAll = async (wanted: number): Promise<void> => {
        for (const node of [A, B, C]) await stage.count(node, wanted);
      };
      for (const index of [0, 1]) await stage.write([B, A, C], STRICT_READ, "put", on(index));
      await countAll(2);
      await stage.write([B, C], STRICT_READ, "delete", on(0));
      await countAll(1);
      await stage.write([B, C], STRICT_READ, "put", on(2));
      await countAll(2);
      await stage.write([B, A, C], STRICT_READ, "put", { ...on(3), ttlSeconds: 3 });
      await countAll(3);
      await stage.allow(() => false, 5_000);
      await countAll(2);
    },
  },
  {
    // With one copy on five nodes, another shard's owner rarely has the partition key.
    name: "narrow-lists",
    owners: null,
    world: {
      workload: { ...WORKLOAD, keys: STEMS.length },
      partitionKeys: { rule: { delimiter: ":", depth: 1 }, stems: STEMS },
    },
    async play(stage) {
      for (const [index, stem] of STEMS.entries()) {
        const key = stage.world.ledger.key(`${stem}key-${index}`);
        await stage.write([Z, A, B, C, D], STRICT_READ, "put", { key });
        await stage.list(Z, { key, range: rangeOfPrefix(stem) });
      }
    },
  },
] as const satisfies readonly Schedule[];

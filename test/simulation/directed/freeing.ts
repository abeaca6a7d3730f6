/** Schedules in which expired values are freed. */
import { resolve } from "../../../src/core/records/conflict.ts";
import { EMPTY_RECORD } from "../../../src/core/records/record.ts";
import { storedRecord } from "../watch/stored-state.ts";
import { A, B, C, type Schedule, Z } from "./schedule.ts";
import type { Stage } from "./stage.ts";

const ALL = [Z, A, B] as const;
const WORLD = { nodes: 3, freeing: { keptMs: 1_000, ttlMaxMs: 1 } };
const WITH_FALLBACK = { ...WORLD, nodes: 4, copies: 3 };
const YEAR_MS = 365 * 86_400_000;

function isFreedAt({ world, key }: Stage, node: number): boolean {
  return world.node(node).rowOf(key)?.body.length === 0;
}

/** Writes a value with a TTL at the owners. */
async function writeExpiring(stage: Stage, ttlSeconds: number): Promise<void> {
  await stage.write(stage.key.owners as [number], "consistency=all", "put", { ttlSeconds });
}

/** A write at the node that does not own the key, which reaches no owner. It stays there as a hint. */
async function writeUnseen(stage: Stage): Promise<void> {
  const node = [Z, A, B, C].find((one) => !stage.key.owners.includes(one)) as number;
  stage.cutOff(node);
  await stage.untilMissed();
  await stage.write([node], "consistency=one&sloppy=true");
}

/** Lets the hint reach the owners once they have freed the value, and checks which of the two wins. */
async function expectShown(stage: Stage, isShown: boolean): Promise<void> {
  const { world, key } = stage;
  await stage.expect("the value is freed", () =>
    key.owners.every((node) => isFreedAt(stage, node)),
  );
  stage.traffic.liftAll();
  await stage.until("the hint arrives", () => !key.owners.some((node) => isFreedAt(stage, node)));
  const record = storedRecord(world, key) ?? EMPTY_RECORD;
  const nowMs = world.clock.wallMs();
  const { chosen } = resolve({ record, responses: [], owners: 0, policy: "latest", nowMs });
  if (chosen.length > 0 === isShown) return;
  world.violate("freeing", isShown ? "a concurrent write is hidden" : "an older value is back");
}

export const FREEING_SCHEDULES = [
  {
    // A fallback holds a write that is newer than the value, and the owners learn of it only after the freeing.
    name: "freed-beside-newer",
    owners: null,
    world: WITH_FALLBACK,
    async play(stage) {
      await writeExpiring(stage, 20);
      await writeUnseen(stage);
      await expectShown(stage, true);
    },
  },
  {
    name: "freed-beside-older",
    owners: null,
    world: WITH_FALLBACK,
    async play(stage) {
      await writeUnseen(stage);
      await writeExpiring(stage, 1);
      await expectShown(stage, false);
    },
  },
  {
    // Only the first owner frees the value. The others get its tombstone when the world heals.
    name: "freed-at-one-owner",
    owners: ALL,
    world: WORLD,
    async play(stage) {
      stage.traffic.lose(({ kind }) => kind === "freeDo");
      await writeExpiring(stage, 1);
      await stage.expect("one owner frees it", () => ALL.some((node) => isFreedAt(stage, node)));
      stage.traffic.liftAll();
      await stage.expect("all have freed it", () => ALL.every((node) => isFreedAt(stage, node)));
    },
  },
  {
    // The checkers excuse an early expiry by such clocks, but the value must be there again afterwards.
    name: "freeing-by-wrong-clocks",
    owners: ALL,
    world: WORLD,
    async play(stage) {
      const { world, key } = stage;
      await writeExpiring(stage, 3_600);
      for (const byMs of [YEAR_MS, -YEAR_MS]) {
        for (const node of world.nodes) node.jump(byMs);
        await stage.allow();
      }
      // The first owner starts with a wrong clock and compares it with no other, so it has seen no jump.
      const first = key.owners[0] as number;
      const unheard = stage.traffic.lose(({ kind, from }) => kind === "gossip" && from === first);
      world.crash(first);
      world.node(first).jump(YEAR_MS);
      world.boot(first);
      await stage.allow();
      world.node(first).jump(-YEAR_MS);
      unheard.lift();
      await stage.allow();
      if (ALL.some((node) => isFreedAt(stage, node))) {
        world.violate("freeing", "a live value was freed by a wrong clock");
      }
      await stage.read(ALL);
    },
  },
] as const satisfies readonly Schedule[];

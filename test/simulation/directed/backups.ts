/** Schedules about cluster backups. */
import { parseNamespaceId } from "../../../src/core/base/ids.ts";
import { makeKey, positionOf } from "../../../src/core/base/key.ts";
import { KEY_ORDER_START } from "../../../src/core/records/backup-entry.ts";
import { BACKUP_RUN, WINDOW_REQUEST } from "../../../src/replication/backup/backup-messages.ts";
import { isHintSideTable } from "../holdings.ts";
import { Backups } from "../workload/backups.ts";
import { A, C, type Schedule, Z } from "./schedule.ts";
import type { Stage } from "./stage.ts";
import type { Message, Rule } from "./traffic.ts";

/** Five nodes share one region, so that two of them are the key's fallbacks. */
export const WORLD = { regions: 1, copies: 3 };
const SLOPPY = "consistency=quorum";

export function rolesOf({ world, key }: Stage) {
  const others = world.nodes.map(({ index }) => index).filter((one) => !key.owners.includes(one));
  return {
    owners: key.owners as readonly [number, number, number],
    fallbacks: others as [number, number],
  };
}

function separate(stage: Stage, nodes: readonly number[]): Rule {
  return stage.traffic.lose(({ from, to }) => nodes.includes(from) !== nodes.includes(to));
}

/** Returns a function that tells whether the backup is complete. */
function beginBackup(
  { world }: Stage,
  at: number,
  cursor: string | null = KEY_ORDER_START,
): () => boolean {
  const backups = new Backups(world);
  backups.begin([world.node(at)], cursor);
  return () => backups.open === 0;
}

/** Only the two fallbacks have the write. Returns the rule that keeps them from handing it off. */
export async function writeToFallbacks(stage: Stage): Promise<Rule> {
  const { fallbacks } = rolesOf(stage);
  const apart = separate(stage, fallbacks);
  await stage.untilMissed();
  await stage.write(fallbacks, SLOPPY);
  const handoff = stage.traffic.lose(({ kind }) => kind === "held");
  apart.lift();
  await stage.untilMissed();
  return handoff;
}

export async function handOff(stage: Stage, blocked: Rule): Promise<void> {
  blocked.lift();
  stage.letWritesReach(rolesOf(stage).owners);
  await stage.until("no hint is left", () =>
    stage.world.nodes.every(
      ({ disk }) => !disk.sideRows().some(({ sideTable }) => isHintSideTable(sideTable)),
    ),
  );
}

function asksForHintsOfKey({ world, key }: Stage, { kind, fields }: Message): boolean {
  if (kind === "backupRun")
    return !BACKUP_RUN.request.decode(fields, world.hasher, world.node(A).id).owned;
  if (kind !== "window") return false;
  const { owned, after, to } = WINDOW_REQUEST.decode(fields);
  const position = positionOf(
    makeKey(world.hasher, parseNamespaceId(key.namespace), key.name).hash,
  );
  return !owned && after.position <= position && position < to;
}

/** The fallbacks hand the write off and drop it, while the backup's request for their hints is in flight. */
async function handOffMeanwhile(stage: Stage, cursor: string | null): Promise<void> {
  const handoff = await writeToFallbacks(stage);
  const late = stage.traffic.hold((message) => asksForHintsOfKey(stage, message));
  const isComplete = beginBackup(stage, rolesOf(stage).owners[0], cursor);
  await stage.until("the backup asks for the hints", () => late.met() > 0);
  await handOff(stage, handoff);
  late.lift();
  await stage.expect("the backup is complete", isComplete);
}

export const BACKUP_SCHEDULES = [
  {
    name: "hints-only",
    owners: null,
    world: WORLD,
    async play(stage) {
      await writeToFallbacks(stage);
      await stage.expect("the backup is complete", beginBackup(stage, rolesOf(stage).owners[0]));
    },
  },
  {
    name: "handoff-meanwhile",
    owners: null,
    world: WORLD,
    play: (stage) => handOffMeanwhile(stage, null),
  },
  {
    name: "handoff-meanwhile-in-key-order",
    owners: null,
    world: WORLD,
    play: (stage) => handOffMeanwhile(stage, KEY_ORDER_START),
  },
  {
    // Z and C form a region, which owns one copy of each shard. Cut off, it acknowledges a write with one fallback.
    name: "quorum-apart",
    owners: null,
    world: { nodes: 4, regions: 3, copies: 3 },
    async play(stage) {
      const apart = separate(stage, [Z, C]);
      await stage.untilMissed();
      await stage.write([Z, C], SLOPPY);
      const isComplete = beginBackup(stage, A);
      await stage.allow(isComplete);
      apart.lift();
      await stage.expect("the backup is complete", isComplete);
    },
  },
  {
    // One owner has missed a delete, and still has the value.
    name: "missed-delete",
    owners: null,
    world: WORLD,
    async play(stage) {
      const { owners } = rolesOf(stage);
      await stage.write(owners, "consistency=all");
      await stage.write([owners[0], owners[1]], undefined, "delete");
      await stage.expect("the backup is complete", beginBackup(stage, owners[2]));
    },
  },
] as const satisfies readonly Schedule[];

/** Collects the members' epochs when a backup begins, and carries them in its cursor (new-rows.ts). */
import { base64UrlDecode, base64UrlEncode, hexToBytes } from "../../core/base/bytes.ts";
import { type ActorId, actorIdFromBytes, actorIdToHex } from "../../core/base/ids.ts";
import { orNull } from "../../core/base/or-null.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { STARTING_OVER } from "../../core/records/backup-entry.ts";
import type { Needs } from "../replica/context.ts";
import { POSITION } from "./increment-messages.ts";
import { MemberPoll } from "./member-poll.ts";
import type { BackupPageOutcome, Deps } from "./merge-page.ts";
import { isUsable, START_ACTORS_MAX, type StartEpochs } from "./new-rows.ts";
import { readPosition } from "./read-changes.ts";

export type StartDeps = Deps & Needs<"actors">;

/** A cursor is `PLACE`, or `PLACE~TIME~ACTOR.EPOCH~ACTOR.EPOCH..`. */
const SEPARATOR = "~";
const TIME = /^\d{1,15}$/;
const ACTOR_EPOCH = /^([\w-]{22})\.(\d{1,15})$/;

/**
 * Reads a page at the cursor's place. An epoch that is read at any time after the backup began will do, so the actors
 * that the cursor lacks are asked beside the page, for the following ones: all at first, and later those that restart.
 */
export async function withStartEpochs(
  r: StartDeps,
  cursor: string | null,
  readPage: (place: string | null, start: StartEpochs | undefined) => Promise<BackupPageOutcome>,
): Promise<BackupPageOutcome> {
  const [place = null, ...suffix] = cursor?.split(SEPARATOR) ?? [];
  const given = suffix.length === 0 ? undefined : parse(suffix);
  if (given === null) return { status: "bad-cursor" };
  const start = given !== undefined && isUsable(r, given) ? given : undefined;
  const layout = r.membership.layout();
  if (layout === undefined) return await readPage(place, start);
  const next = completed(r, layout, start);
  // Only a page that has a successor waits for it, and throws its failure.
  next.catch(() => undefined);
  const page = await readPage(place, start);
  if (page.status !== "ok" || page.cursor === null || page.cursor === STARTING_OVER.cursor)
    return page;
  return { ...page, cursor: [page.cursor, ...format(await next)].join(SEPARATOR) };
}

/** Adds the actors that storage members now write as. */
async function completed(
  r: StartDeps,
  layout: ActiveLayout,
  start: StartEpochs = { atMs: Math.floor(r.clock.nowForExpiryMs()), epochs: new Map() },
): Promise<StartEpochs> {
  if (start.epochs.size >= START_ACTORS_MAX) return start;
  const poll = new MemberPoll(r, layout);
  const book = new Map(r.actors.all());
  const missing = poll.storage.filter((node) => {
    const actor = node === r.self ? r.store.actorId : book.get(node)?.actor;
    return actor === undefined || !start.epochs.has(actor);
  });
  const readHere = () => readPosition(r);
  const positions = await poll.ask(POSITION, () => undefined, readHere, missing);
  const epochs = new Map(start.epochs);
  for (const { start: hex, epoch } of positions.values()) {
    const actor = actorIdFromBytes(hexToBytes(hex));
    if (!epochs.has(actor) && epochs.size < START_ACTORS_MAX) epochs.set(actor, epoch);
  }
  return { atMs: start.atMs, epochs };
}

function format({ atMs, epochs }: StartEpochs): string[] {
  const pairs = [...epochs].map(
    ([actor, epoch]) => `${base64UrlEncode(hexToBytes(actorIdToHex(actor)))}.${epoch}`,
  );
  return [String(atMs), ...pairs];
}

/** Null if it is malformed. */
function parse([time = "", ...pairs]: readonly string[]): StartEpochs | null {
  if (!TIME.test(time) || pairs.length > START_ACTORS_MAX) return null;
  const epochs = new Map<ActorId, number>();
  for (const pair of pairs) {
    const [, text, epoch] = ACTOR_EPOCH.exec(pair) ?? [];
    const actor = text === undefined ? null : orNull(() => actorIdFromBytes(base64UrlDecode(text)));
    if (actor === null) return null;
    epochs.set(actor, Number(epoch));
  }
  return { atMs: Number(time), epochs };
}

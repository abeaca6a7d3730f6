/** Today's code reads the session tokens that 0.5.0 has issued or changed. A client may hold one across an upgrade. */
import { afterAll, describe, expect, test } from "bun:test";
import { COUNTER_MAX, EPOCH_MAX, SESSION_LIFE_MS } from "../../../src/core/base/limits.ts";
import * as today from "../../../src/core/records/session.ts";
import { decodeSession, encodeSession } from "../../../src/core/records/session-codec.ts";
import { HOLDERS, type Holders } from "../../../src/core/records/session-evictions.ts";
import { dotOf, siblingOf } from "../../support/arbitraries.ts";
import { RELEASE_0_5, takeReleased } from "../../support/harness/released-program.ts";

interface OldCodec {
  decodeSession: typeof decodeSession;
  encodeSession(session: today.Session, time: today.SessionTime, bytesMax: number): Uint8Array;
}

const NOW = 1_767_225_600_000;
/** 6 KiB, less the head and the MAC. */
const OLD_BYTES_MAX = 6 * 1024 - 23;
const released = takeReleased(RELEASE_0_5, "tsconfig.json");
const records = `${released?.root}src/core/records/`;
const old = (released && (await import(`${records}session.ts`))) as typeof today;
const oldCodec = (released && (await import(`${records}session-codec.ts`))) as OldCodec;

afterAll(() => released?.remove());

const at = (ms: number): today.SessionTime => ({ nowMs: ms, confirmedMs: ms });
const hashOf = (key: number) => ({ hi: key, lo: Math.imul(key + 1, 0x9e37_79b1) >>> 0 });
const range = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => from + i);
const written = { ...siblingOf(dotOf(1, 0, 1)), context: null };

function tokenOf(keys: readonly number[], holdersOf: (key: number) => Holders): Uint8Array {
  let session = today.resumed(today.NEW_SESSION, 7, today.NEW_SESSION.entriesMax);
  for (const key of keys) {
    session = today.afterWrite(session, hashOf(key), { ...written, holders: holdersOf(key) }, NOW);
  }
  return encodeSession(session, at(NOW));
}

/** The token that 0.5.0 returns after it has written these keys. */
function reissued(token: Uint8Array, keys: readonly number[], nowMs = NOW): Uint8Array {
  let session = oldCodec.decodeSession(token, at(nowMs));
  for (const key of keys) session = old.afterWrite(session, hashOf(key), written, nowMs);
  return oldCodec.encodeSession(session, at(nowMs), OLD_BYTES_MAX);
}

/** What today's code asks for each key: its dots, or a search among some holders. */
function demands(token: Uint8Array, keys: readonly number[], nowMs = NOW): string[] {
  const session = today.resumed(decodeSession(token, at(nowMs)), 7, today.NEW_SESSION.entriesMax);
  const asked = keys.map((key) => {
    const { minimum, evicted } = today.demandOf(session, hashOf(key));
    return minimum === null ? (evicted?.holders ?? "nothing") : "dots";
  });
  return [...new Set(asked)].sort();
}

describe.skipIf(released === null)("a session that has been at 0.5.0", () => {
  test("keeps its holders and evictions, and their age, through a request there", () => {
    const token = tokenOf(range(0, 200), (key) => HOLDERS[key % 3] as Holders);
    const laterMs = NOW + SESSION_LIFE_MS;
    const back = reissued(token, [], laterMs);
    expect(decodeSession(back, at(laterMs))).toEqual(decodeSession(token, at(NOW)));
    expect(demands(back, range(0, 200), laterMs + 1)).toEqual(["nothing"]);
  });

  test("of quorum writes still needs only a majority after a few writes there", () => {
    const back = reissued(
      tokenOf(range(0, 200), () => "majority"),
      range(200, 230),
    );
    expect(demands(back, range(0, 230))).toEqual(["dots", "majority"]);
  });

  test("needs all owners for any key once 0.5.0 has dropped its record of evictions", () => {
    const back = reissued(
      tokenOf(range(0, 200), () => "majority"),
      range(200, 300),
    );
    expect(demands(back, range(0, 300))).toEqual(["dots", "owner"]);
    expect(demands(back, range(0, 300), NOW + SESSION_LIFE_MS + 1)).toEqual(["nothing"]);
  });

  test("that began there is taken over, and reads wider only if it is full", () => {
    const empty = tokenOf([], () => "any");
    expect(demands(reissued(empty, range(0, 50)), range(0, 50))).toEqual(["dots"]);
    expect(demands(reissued(empty, range(0, 50)), range(50, 100))).toEqual(["nothing"]);
    expect(demands(reissued(empty, range(0, 65)), range(0, 65))).toEqual(["dots", "owner"]);
  });

  test("reads wider if 0.5.0 has run out of bytes", () => {
    const siblings = range(0, 16).map((actor) => siblingOf(dotOf(actor, EPOCH_MAX, COUNTER_MAX)));
    const record = { context: siblings.map(({ dot }) => dot), siblings };
    let session = old.NEW_SESSION;
    for (const key of range(0, 50)) session = old.afterRead(session, hashOf(key), record, NOW);
    const token = oldCodec.encodeSession(session, at(NOW), OLD_BYTES_MAX);
    expect(demands(token, range(0, 50))).toEqual(["dots", "owner"]);
  });
});

import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import {
  SESSION_BYTES_MAX,
  SESSION_ENTRIES_MAX,
  SESSION_LIFE_MS,
} from "../../../src/core/base/limits.ts";
import {
  demandOf,
  NEW_SESSION,
  type Session,
  type SessionEntry,
  type SessionTime,
} from "../../../src/core/records/session.ts";
import {
  decodeSession,
  encodeSession,
  PAYLOAD_BYTES_MAX,
} from "../../../src/core/records/session-codec.ts";
import {
  type EvictedKeys,
  FILTER_WORDS,
  HOLDERS,
} from "../../../src/core/records/session-evictions.ts";
import { arbitraryContext, dotOf } from "../../support/arbitraries.ts";

const NOW = 1_767_225_600_000;
const HOUR_MS = 3_600_000;
const at = (ms: number): SessionTime => ({ nowMs: ms, confirmedMs: ms });

const arbitraryEntry: fc.Arbitrary<SessionEntry> = fc.record({
  hash: fc.record({ hi: fc.nat(2 ** 32 - 1), lo: fc.nat(2 ** 32 - 1) }),
  usedAtMs: fc.integer({ min: NOW - SESSION_LIFE_MS, max: NOW }),
  dots: arbitraryContext,
  goneFromMs: fc.option(fc.nat(NOW * 2), { nil: null }),
  holders: fc.constantFrom(...HOLDERS),
});

const arbitraryEvicted: fc.Arbitrary<EvictedKeys> = fc.record({
  words: fc.array(fc.nat(2 ** 32 - 1), { minLength: FILTER_WORDS, maxLength: FILTER_WORDS }),
  usedAtMs: fc.integer({ min: NOW - SESSION_LIFE_MS, max: NOW }),
});

function arbitrarySessionOf(entries: fc.Arbitrary<SessionEntry[]>): fc.Arbitrary<Session> {
  const filters = { majority: arbitraryEvicted, owner: arbitraryEvicted, any: arbitraryEvicted };
  return fc.record({
    newestStamp: fc.maxSafeNat(),
    entries,
    evictions: fc.record(filters, { requiredKeys: [] }),
    moved: fc.nat(),
    entriesMax: fc.constant(SESSION_ENTRIES_MAX),
  });
}

const arbitrarySession = arbitrarySessionOf(fc.array(arbitraryEntry, { maxLength: 12 }));

describe("the bytes of a session", () => {
  test("round-trip", async () => {
    await fc.assert(
      fc.property(arbitrarySession, (session) => {
        const decoded = decodeSession(encodeSession(session, at(NOW)), at(NOW));
        expect(decoded.newestStamp).toBe(session.newestStamp);
        expect(decoded.evictions).toEqual({ ...session.evictions });
        for (const holders of HOLDERS) {
          const group = ({ entries }: Session) => entries.filter((one) => one.holders === holders);
          expect(group(decoded)).toEqual(group(session));
        }
        const hasOwners = session.entries.some(({ holders }) => holders === "owner");
        if (hasOwners || session.evictions.owner) expect(decoded.moved).toBe(session.moved);
      }),
      { numRuns: 300 },
    );
  });

  test("never exceed their limit, and omit no entry without a trace", async () => {
    const dots = Array.from({ length: 12 }, (_, actor) => dotOf(actor, 2 ** 40, 2 ** 20));
    const large = arbitraryEntry.map((entry) => ({ ...entry, dots }));
    const entries = fc.array(large, { minLength: 50, maxLength: SESSION_ENTRIES_MAX });
    await fc.assert(
      fc.property(arbitrarySessionOf(entries), (session) => {
        const bytes = encodeSession(session, at(NOW));
        expect(bytes.length).toBeLessThanOrEqual(PAYLOAD_BYTES_MAX);
        const decoded = decodeSession(bytes, at(NOW));
        expect(decoded.entries.length).toBeLessThan(session.entries.length);
        for (const { hash, holders } of session.entries) {
          const { minimum, evicted } = demandOf(decoded, hash);
          const search = evicted === undefined ? -1 : HOLDERS.indexOf(evicted.holders);
          expect(minimum !== null || search >= HOLDERS.indexOf(holders)).toBe(true);
        }
      }),
      { numRuns: 30 },
    );
  });

  test("hold all entries of three coordinators with space to spare", () => {
    const dots = [1, 2, 3].map((actor) => dotOf(actor, 2 ** 40, 2 ** 20));
    const entries = Array.from({ length: SESSION_ENTRIES_MAX }, (_, lo) => ({
      hash: { hi: 7, lo },
      usedAtMs: NOW,
      dots,
      goneFromMs: null,
      holders: "majority" as const,
    }));
    const bytes = encodeSession({ ...NEW_SESSION, newestStamp: NOW * 1000, entries }, at(NOW));
    expect(bytes.length).toBeLessThan(SESSION_BYTES_MAX / 2);
    expect(decodeSession(bytes, at(NOW)).entries).toHaveLength(SESSION_ENTRIES_MAX);
  });

  test("that are truncated or have trailing bytes are refused, and never read past their end", async () => {
    await fc.assert(
      fc.property(arbitrarySession, fc.nat(), (session, end) => {
        const bytes = encodeSession(session, at(NOW));
        expect(() => decodeSession(bytes.slice(0, end % bytes.length), at(NOW))).toThrow();
        expect(() => decodeSession(Uint8Array.of(...bytes, 0), at(NOW))).toThrow();
      }),
      { numRuns: 100 },
    );
  });

  test("from an untrusted source either decode to a valid session or are refused", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
        let session: Session | null = null;
        try {
          session = decodeSession(bytes, at(NOW));
        } catch (error) {
          expect((error as Error).name).toBe("FormatError");
        }
        expect(session?.entries.length ?? 0).toBeLessThanOrEqual(64);
      }),
      { numRuns: 2_000 },
    );
  });
});

describe("the age of a session", () => {
  const entry = {
    hash: { hi: 1, lo: 1 },
    dots: [dotOf(1, 0, 1)],
    goneFromMs: null,
    holders: "majority" as const,
  };

  test("runs for each key from its last use, however often the token is renewed", () => {
    let session: Session = {
      ...NEW_SESSION,
      newestStamp: 5,
      entries: [{ ...entry, usedAtMs: NOW }],
    };
    for (let passedMs = 0; passedMs <= SESSION_LIFE_MS; passedMs += 250) {
      const nowMs = NOW + passedMs;
      session = decodeSession(encodeSession(session, at(nowMs)), at(nowMs));
      expect(session.entries).toHaveLength(1);
    }
    const laterMs = NOW + SESSION_LIFE_MS + 1;
    const renewed = decodeSession(encodeSession(session, at(laterMs)), at(laterMs));
    expect(renewed).toEqual({ ...NEW_SESSION, newestStamp: 5 });
  });

  test("expires all entries an hour after the last response", () => {
    const session: Session = {
      ...NEW_SESSION,
      newestStamp: 5,
      entries: [{ ...entry, usedAtMs: NOW }],
    };
    const bytes = encodeSession(session, at(NOW));
    expect(decodeSession(bytes, at(NOW + SESSION_LIFE_MS))).toEqual(session);
    expect(decodeSession(bytes, at(NOW + SESSION_LIFE_MS + 1))).toEqual(NEW_SESSION);
  });

  test("is zero when the issuing clock was ahead", () => {
    const session: Session = {
      ...NEW_SESSION,
      newestStamp: 5,
      entries: [{ ...entry, usedAtMs: NOW }],
    };
    const bytes = encodeSession(session, at(NOW));
    const behind = { nowMs: NOW, confirmedMs: NOW - 60_000 };
    expect(decodeSession(bytes, behind)).toEqual(session);
  });

  test("ignores unconfirmed wall clocks, and follows the node's own monotonic time", () => {
    const nowMs = 500;
    const unknown = { nowMs, confirmedMs: null };
    const session: Session = {
      ...NEW_SESSION,
      newestStamp: 5,
      entries: [{ ...entry, usedAtMs: nowMs - 60_000 }],
    };
    const far = { nowMs, confirmedMs: NOW + 33 * HOUR_MS };
    const times = [
      [unknown, far],
      [far, unknown],
      [unknown, unknown],
      [far, { nowMs, confirmedMs: NOW }],
    ] as const;
    for (const [issued, read] of times) {
      const bytes = encodeSession(session, issued);
      expect(decodeSession(bytes, read)).toEqual(session);
    }
    const bytes = encodeSession(session, { nowMs, confirmedMs: NOW });
    const rested = decodeSession(bytes, { nowMs: 70, confirmedMs: NOW + 1_000 });
    expect(rested.entries[0]?.usedAtMs).toBe(70 - 61_000);
    expect(decodeSession(bytes, far)).toEqual(NEW_SESSION);
  });
});

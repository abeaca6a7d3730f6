import { describe, expect, test } from "bun:test";
import { SESSION_ENTRIES_MAX } from "../../../../src/core/base/limits.ts";
import {
  afterRead,
  afterWrite,
  demandOf,
  NEW_SESSION,
  reaches,
  resumed,
  type Session,
  withoutOld,
} from "../../../../src/core/records/session.ts";
import type { Holders } from "../../../../src/core/records/session-evictions.ts";
import type { CausalRecord, Sibling } from "../../../../src/core/records/version.ts";
import { dotOf, siblingOf, tombstoneOf } from "../../../support/arbitraries.ts";

const K = { hi: 1, lo: 1 };
const NOW = 1_767_225_600_000;

function recordOf(...siblings: readonly Sibling[]): CausalRecord {
  return { context: siblings.map((sibling) => sibling.dot), siblings };
}

/** A write for which it is unknown what it replaced. */
function blind(sibling: Sibling) {
  return { ...sibling, context: null };
}

function minimumOf(session: Session, hash = K) {
  const { minimum } = demandOf(session, hash);
  if (minimum === null) throw new Error("nothing was seen");
  return minimum;
}

describe("a session", () => {
  test("asks for nothing of a key that it has not seen", () => {
    const session = afterRead(NEW_SESSION, K, recordOf(siblingOf(dotOf(1, 0, 3))), NOW);
    expect(demandOf(session, { hi: 1, lo: 2 })).toEqual({
      newestStamp: siblingOf(dotOf(1, 0, 3)).stamp,
      minimum: null,
    });
    expect(demandOf(session, { hi: 2, lo: 1 }).minimum).toBeNull();
  });

  test("asks for every sibling that a read found, and for no more than these", () => {
    const [a, b] = [siblingOf(dotOf(1, 0, 3)), siblingOf(dotOf(2, 1, 7))];
    const context = [dotOf(1, 0, 3), dotOf(2, 0, 9), dotOf(2, 1, 7)];
    const session = afterRead(NEW_SESSION, K, { context, siblings: [a, b] }, NOW);
    expect(minimumOf(session).dots).toEqual([a.dot, b.dot]);
    expect(reaches(recordOf(a), minimumOf(session), NOW)).toBe(false);
    expect(reaches(recordOf(a, b), minimumOf(session), NOW)).toBe(true);
  });

  test("accepts a later value from the same coordinator in place of the one it has seen", () => {
    const session = afterRead(NEW_SESSION, K, recordOf(siblingOf(dotOf(1, 0, 3))), NOW);
    expect(reaches(recordOf(siblingOf(dotOf(1, 0, 2))), minimumOf(session), NOW)).toBe(false);
    expect(reaches(recordOf(siblingOf(dotOf(1, 0, 4))), minimumOf(session), NOW)).toBe(true);
  });

  test("after a write still requires what it read before: a blind write may not replace it", () => {
    const read = afterRead(NEW_SESSION, K, recordOf(siblingOf(dotOf(1, 0, 3))), NOW);
    const session = afterWrite(read, K, blind(siblingOf(dotOf(2, 0, 1))), NOW);
    expect(reaches(recordOf(siblingOf(dotOf(2, 0, 1))), minimumOf(session), NOW)).toBe(false);
    const both = recordOf(siblingOf(dotOf(1, 0, 3)), siblingOf(dotOf(2, 0, 1)));
    expect(reaches(both, minimumOf(session), NOW)).toBe(true);
  });

  test("ages its earlier reads while it only writes, so that a reaped tombstone is not required forever", () => {
    const minuteMs = 60_000;
    let session = afterRead(NEW_SESSION, K, recordOf(tombstoneOf(dotOf(1, 0, 3))), NOW);
    let own = siblingOf(dotOf(2, 0, 1));
    for (let counter = 1; counter <= 3; counter++) {
      own = siblingOf(dotOf(2, 0, counter));
      const written = { ...own, context: [own.dot] };
      session = afterWrite(session, K, written, NOW + counter * minuteMs);
      expect(session.entries).toHaveLength(2);
    }
    expect(reaches(recordOf(own), minimumOf(session), NOW)).toBe(false);
    const aged = withoutOld(session, NOW + minuteMs);
    expect(reaches(recordOf(own), minimumOf(aged), NOW)).toBe(true);
    expect(reaches(recordOf(siblingOf(dotOf(2, 0, 2))), minimumOf(aged), NOW)).toBe(false);
  });

  test("lets a write subsume earlier ones of the same coordinator, one of which may still be live", () => {
    const first = afterWrite(NEW_SESSION, K, blind(siblingOf(dotOf(2, 0, 1))), NOW);
    const session = afterWrite(first, K, blind(tombstoneOf(dotOf(2, 0, 2))), NOW);
    expect(session.entries).toHaveLength(1);
    expect(reaches(null, minimumOf(session), NOW)).toBe(false);
  });

  test("asks for its write alone when that is known to have replaced what it had read", () => {
    const [old, dot] = [dotOf(1, 0, 3), dotOf(2, 0, 1)];
    const read = afterRead(NEW_SESSION, K, recordOf(siblingOf(old)), NOW);
    const replaced = afterWrite(read, K, { ...tombstoneOf(dot), context: [old, dot] }, NOW);
    expect(minimumOf(replaced)).toMatchObject({ dots: [dot], goneFromMs: 0 });
    const beside = afterWrite(read, K, { ...tombstoneOf(dot), context: [dot] }, NOW);
    expect(minimumOf(beside)).toMatchObject({ dots: [old, dot], goneFromMs: null });
  });

  test("remembers the newest stamp of all that it read and wrote", () => {
    const dot = dotOf(1, 0, 1);
    const read = afterRead(NEW_SESSION, K, recordOf(siblingOf(dot, { stamp: 70 })), NOW);
    const session = afterWrite(read, { hi: 9, lo: 9 }, blind(siblingOf(dot, { stamp: 60 })), NOW);
    expect(session.newestStamp).toBe(70);
  });
});

describe("a full session", () => {
  const hashOf = (key: number) => ({ hi: 0, lo: Math.imul(key + 1, 0x9e37_79b1) >>> 0 });
  const write = blind(siblingOf(dotOf(1, 0, 1)));

  function withWrites(before: Session, first: number, count: number, holders: Holders): Session {
    let session = before;
    for (let key = first; key < first + count; key++) {
      session = afterWrite(session, hashOf(key), { ...write, holders }, NOW + key);
    }
    return session;
  }

  test("evicts the least recently used entry, and remembers where its write was", () => {
    let session = withWrites(NEW_SESSION, 0, SESSION_ENTRIES_MAX, "owner");
    session = withWrites(withWrites(session, 0, 1, "owner"), 99, 1, "owner");
    expect(session.entries).toHaveLength(SESSION_ENTRIES_MAX);
    expect(demandOf(session, hashOf(0)).minimum).not.toBeNull();
    expect(demandOf(session, hashOf(1))).toMatchObject({
      minimum: null,
      evicted: { holders: "owner" },
    });
    expect(demandOf(session, hashOf(100)).evicted).toBeUndefined();
  });

  test("evicts what a majority holds first, except for its latest entries", () => {
    const session = withWrites(withWrites(NEW_SESSION, 0, 48, "owner"), 48, 500, "majority");
    expect(Object.keys(session.evictions)).toEqual(["majority"]);
    const more = withWrites(session, 600, 100, "any");
    expect(demandOf(more, hashOf(547)).minimum).not.toBeNull();
    expect(demandOf(more, hashOf(0)).minimum).toBeNull();
  });

  test("still reads wider after a new write of the key, which may not have replaced the evicted one", () => {
    const session = withWrites(withWrites(NEW_SESSION, 0, 61, "any"), 0, 1, "majority");
    expect(demandOf(session, hashOf(0)).evicted?.holders).toBe("any");
  });

  test("remembers an eviction as long as it would have kept the entry", () => {
    const session = withWrites(NEW_SESSION, 0, SESSION_ENTRIES_MAX + 2, "majority");
    expect(demandOf(withoutOld(session, NOW + 1), hashOf(1)).evicted).toBeDefined();
    expect(demandOf(withoutOld(session, NOW + 2), hashOf(1)).evicted).toBeUndefined();
  });

  test("has its gets read a majority before they would evict what less than a majority holds", () => {
    const session = withWrites(NEW_SESSION, 0, 40, "owner");
    expect(demandOf(session, hashOf(99), 8).needsMajority).toBeUndefined();
    expect(demandOf(session, hashOf(99), 9).needsMajority).toBe(true);
    expect(demandOf(session, hashOf(0), 9).needsMajority).toBeUndefined();
  });

  test("keeps knowing that a majority holds a write, until a read finds a newer one", () => {
    const session = withWrites(NEW_SESSION, 0, 1, "majority");
    const holdersAfter = (sibling: Sibling) =>
      afterRead(session, hashOf(0), recordOf(sibling), NOW, 0, "owner").entries[0]?.holders;
    expect(holdersAfter(write)).toBe("majority");
    expect(holdersAfter(siblingOf(dotOf(1, 0, 2)))).toBe("owner");
  });

  test("expects the write of one owner on any node once shards have moved", () => {
    const session = withWrites(resumed(NEW_SESSION, 4, 2), 0, 3, "owner");
    expect(resumed(session, 4, 2)).toEqual(session);
    const moved = resumed(session, 5, 2);
    expect(moved.entries.map(({ holders }) => holders)).toEqual(["any", "any"]);
    expect(demandOf(moved, hashOf(0)).evicted?.holders).toBe("any");
  });
});

describe("an absent key", () => {
  const dot = dotOf(1, 0, 3);

  test("satisfies a session that has seen a delete, which may have been reaped", () => {
    const session = afterRead(NEW_SESSION, K, recordOf(tombstoneOf(dot)), NOW);
    expect(reaches(null, minimumOf(session), NOW)).toBe(true);
    expect(reaches(recordOf(siblingOf(dotOf(1, 0, 2))), minimumOf(session), NOW)).toBe(false);
  });

  test("does not satisfy a session that has seen values, until the last one has expired", () => {
    const record = recordOf(
      siblingOf(dot, { expiresAtMs: NOW + 5 }),
      tombstoneOf(dotOf(2, 0, 1)),
      siblingOf(dotOf(3, 0, 1), { expiresAtMs: NOW + 9 }),
    );
    const session = afterRead(NEW_SESSION, K, record, NOW);
    expect(reaches(null, minimumOf(session), NOW + 8)).toBe(false);
    expect(reaches(null, minimumOf(session), NOW + 9)).toBe(true);
    const lasting = afterRead(NEW_SESSION, K, recordOf(siblingOf(dot)), NOW);
    expect(reaches(null, minimumOf(lasting), Number.MAX_SAFE_INTEGER)).toBe(false);
  });

  test("does not satisfy a session that saw a value before its own blind delete", () => {
    const read = afterRead(NEW_SESSION, K, recordOf(siblingOf(dotOf(2, 0, 1))), NOW);
    const session = afterWrite(read, K, blind(tombstoneOf(dot)), NOW);
    expect(reaches(null, minimumOf(session), NOW)).toBe(false);
  });

  test("leaves the session's entries and their ages unchanged", () => {
    const session = afterRead(NEW_SESSION, K, recordOf(tombstoneOf(dot)), NOW);
    expect(afterRead(session, K, null, NOW + 1_000)).toBe(session);
  });
});

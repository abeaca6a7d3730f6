import { describe, expect, test } from "bun:test";
import { type ActorId, actorIdFromBytes, parseNodeId } from "../../../../src/core/base/ids.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import type { MetaStore } from "../../../../src/env/meta-store.ts";
import { ActorBook } from "../../../../src/replication/replica/actor-book.ts";

const SELF = parseNodeId("a".repeat(32));
const OTHER = parseNodeId("b".repeat(32));
const actor = (number: number): ActorId => actorIdFromBytes(new Uint8Array(16).fill(number));
const ignore = (): void => undefined;
const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };

function fakeMeta(): MetaStore {
  const values = new Map<string, Uint8Array>();
  return {
    get: (name) => values.get(name),
    set: (name, value) => void values.set(name, value),
    setAll: (all) => {
      for (const [name, value] of all) values.set(name, value);
    },
    delete: (name) => void values.delete(name),
    names: (prefix) => [...values.keys()].filter((name) => name.startsWith(prefix)).sort(),
    whenDurable: () => null,
    syncNow: () => undefined,
  };
}

function open(meta: MetaStore, actorId: ActorId, incarnation: number): ActorBook {
  return new ActorBook({ meta, logger, self: SELF, actorId, incarnation });
}

describe("an actor's generation", () => {
  test("is the boot counter, and rises with each start also when that was lost", () => {
    const meta = fakeMeta();
    expect(open(meta, actor(1), 7).own).toEqual({ actor: actor(1), generation: 7 });
    expect(open(meta, actor(2), 9).own).toEqual({ actor: actor(2), generation: 9 });
    expect(open(meta, actor(3), 1).own).toEqual({ actor: actor(3), generation: 10 });
  });

  test("is taken on a full disk, too, which keeps no node from starting", () => {
    const full = (): never => {
      throw new DiskFullError("full");
    };
    expect(open({ ...fakeMeta(), set: full }, actor(1), 4).own.generation).toBe(4);
  });

  test("rises with each loss, durably", () => {
    const meta = fakeMeta();
    open(meta, actor(1), 3).raise();
    expect(open(meta, actor(2), 3).own.generation).toBe(5);
  });

  test("goes above that of a database before it which others remember", () => {
    const book = open(fakeMeta(), actor(2), 1);
    expect(book.learn(SELF, { actor: actor(1), generation: 40 })).toBe(false);
    expect(book.own).toEqual({ actor: actor(2), generation: 41 });
    expect(book.learn(SELF, { actor: actor(1), generation: 40 })).toBe(false);
    expect(book.own.generation).toBe(41);
  });
});

describe("what is known of others", () => {
  test("is durable, and only ever newer", () => {
    const meta = fakeMeta();
    const book = open(meta, actor(1), 1);
    expect(book.learn(OTHER, { actor: actor(8), generation: 5 })).toBe(true);
    expect(book.learn(OTHER, { actor: actor(8), generation: 5 })).toBe(true);
    expect(book.learn(OTHER, { actor: actor(9), generation: 5 })).toBe(false);
    expect(book.learn(OTHER, { actor: actor(7), generation: 4 })).toBe(false);
    expect(open(meta, actor(1), 2).generationOf(OTHER)).toBe(5);
  });

  test("shows in the acks of its shards at once", () => {
    const book = open(fakeMeta(), actor(1), 2);
    const owners = [OTHER, SELF];
    expect(book.generationsOf(owners)).toEqual([0, 2]);
    expect(book.generationsOf(owners)).toBe(book.generationsOf(owners));
    book.learn(OTHER, { actor: actor(8), generation: 5 });
    expect(book.generationsOf(owners)).toEqual([5, 2]);
  });

  test("is forgotten, and not misread, when its entry is damaged", () => {
    const meta = fakeMeta();
    open(meta, actor(1), 1).learn(OTHER, { actor: actor(8), generation: 5 });
    meta.set(`actor-of/${OTHER}`, new Uint8Array(3));
    expect(open(meta, actor(1), 2).generationOf(OTHER)).toBe(0);
  });
});

/**
 * Visitors whose requests overlap at different nodes, through express-session, better-auth and the rate-limit store.
 *
 * Sessions are recorded for the checker of plain keys. A session reads as its items, with that of its login last. The
 * checker takes the last item for the write of the whole value, so whatever is left after a logout counts as surviving.
 * Counts have no items, and are compared directly.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import type { SecondaryStorage } from "../../../src/adapters/better-auth.ts";
import type { Call, Items, Write } from "../../support/applications/history.ts";
import { Recorder } from "../../support/applications/recorder.ts";
import { parallel } from "../../support/harness/requests.ts";
import { type AtomicAdapters, LIFE_SECONDS } from "./atomic-adapters.ts";

const REQUESTS_MAX = 4;
/** Beside a logout, a slow request saves within this many round trips, or just after the logout. */
const SLOW_ROUND_TRIPS = 8;

export interface Surroundings {
  readonly adapters: () => readonly AtomicAdapters[];
  readonly random: { below(limit: number): number };
  readonly roundTripMs: number;
}

/** An entry of better-auth's list of a user's sessions. */
interface Listed {
  readonly token: string;
  readonly expiresAt: number;
}

type Reader = (adapters: AtomicAdapters) => Promise<readonly Items[]>;

/** Loads something, and returns what writes it back. */
type SlowRequest = (id: number) => Promise<() => Promise<unknown>>;

export class Visitors {
  readonly recorder = new Recorder();
  /** How often each story began. */
  readonly scenes = new Map<string, number>();
  readonly wrongCounts: string[] = [];
  readonly #around: Surroundings;
  readonly #readers = new Map<string, Reader>();
  readonly #stories = Object.entries({
    "express-session": this.#shop,
    "better-auth's sign-ins": this.#signIns,
    "better-auth's sign-out": this.#signOut,
    "better-auth's counts and one-time tokens": this.#verify,
    "the rate-limit store": this.#hitLimit,
  });
  #begun = 0;

  constructor(surroundings: Surroundings) {
    this.#around = surroundings;
  }

  /** Plays `visitors` stories at a time, until `isOver` and each has begun once. */
  async run(visitors: number, isOver: () => boolean): Promise<void> {
    const play = async (): Promise<void> => {
      while (!isOver() || this.#begun < this.#stories.length) {
        const number = this.#begun++;
        const [scene, story] = this.#stories[number % this.#stories.length] ?? [];
        if (scene === undefined || story === undefined) throw new Error("There is no story");
        this.scenes.set(scene, (this.scenes.get(scene) ?? 0) + 1);
        await story.call(this, `visitor${number}`);
      }
    };
    await Promise.all(Array.from({ length: visitors }, play));
  }

  /** Reads each key once more, and returns the history. */
  async finish(): Promise<readonly Call[]> {
    await parallel([...this.#readers.keys()], 16, (key) => this.#read(key, "final"));
    return this.recorder.calls;
  }

  /** Overlapping requests each add a field to a session. Later ones are slow, and a logout overtakes some of them. */
  async #shop(key: string): Promise<void> {
    const via = "express-session";
    this.#readers.set(key, async ({ sessions }) => {
      const session = await sessions.load(key);
      if (session === null) return [];
      const { cookie: _, login, ...fields } = session;
      return [[...Object.values(fields), login].map(Number)];
    });
    await this.recorder.write({ kind: "append", key, via }, (login) =>
      this.#adapters().sessions.save(key, { cookie: {}, login }),
    );
    const request: SlowRequest = async (id) => {
      const { sessions } = this.#adapters();
      const session = await sessions.load(key);
      if (session === null) throw new Error(`The session ${key} is gone without a logout`);
      return async () => {
        if (this.#below(3) === 0) await sessions.touch(key, session);
        session[`item${id}`] = id;
        await sessions.save(key, session);
      };
    };
    await this.#overlap({ kind: "append", key, via }, request);
    await this.#overlap({ kind: "append", key, via }, request, () =>
      this.#adapters().sessions.destroy(key),
    );
  }

  /** Each sign-in adds its session to the user's list, by which better-auth finds the sessions to revoke. */
  async #signIns(user: string): Promise<void> {
    const key = listKeyOf(user);
    this.#readers.set(key, async ({ auth }) => {
      const ids = (await listOf(auth, user)).map(({ token }) => Number(token.split("-").at(-1)));
      return ids.length === 0 ? [] : [ids];
    });
    const signIn: SlowRequest = (id) =>
      beginSignIn(this.#adapters().auth, user, `${user}-${id}`, id);
    const call = { kind: "append", key, via: "better-auth's sign-in" } as const;
    await this.#overlap(call, signIn);
    await this.#overlap(call, signIn);
  }

  /** Renewals write back the session that they have read, while the user signs out. */
  async #signOut(user: string): Promise<void> {
    const [key, via] = [`${user}-token`, "better-auth's session"];
    this.#readers.set(key, async ({ auth }) => {
      const text = await auth.get(key);
      return text === null ? [] : [JSON.parse(text).session.items];
    });
    await this.recorder.write({ kind: "put", key, via }, async (id) => {
      const save = await beginSignIn(this.#adapters().auth, user, key, id);
      await save();
    });
    await this.#read(key, "all");
    const renew: SlowRequest = async (id) => {
      const { auth } = this.#adapters();
      const text = await auth.get(key);
      if (text === null) throw new Error(`The session ${key} is gone without a sign-out`);
      const stored = JSON.parse(text);
      stored.session.items.unshift(id);
      stored.session.updatedAt = new Date();
      return () => auth.set(key, JSON.stringify(stored), LIFE_SECONDS);
    };
    await this.#overlap({ kind: "put", key, via }, renew, async () => {
      const { auth } = this.#adapters();
      await auth.get(key);
      await listOf(auth, user);
      await auth.delete(listKeyOf(user));
      await auth.delete(key);
    });
  }

  async #verify(name: string): Promise<void> {
    const counts = await this.#race(({ auth }) => auth.increment(`${name}-tries`, LIFE_SECONDS));
    this.#expect(`better-auth's counts of ${name}`, counts.toSorted(), upTo(counts.length));
    const key = `verification:${name}`;
    await this.#adapters().auth.set(key, "secret", LIFE_SECONDS);
    const taken = await this.#race(({ auth }) => auth.getAndDelete(key));
    this.#expect(`what was taken of ${key}`, taken.filter(Boolean), ["secret"]);
  }

  async #hitLimit(key: string): Promise<void> {
    const total = async () => (await this.#adapters().limits.get(key))?.totalHits;
    const hits = await this.#race(async ({ limits }) => (await limits.increment(key)).totalHits);
    this.#expect(`the hits of ${key}`, hits.toSorted(), upTo(hits.length));
    await this.#adapters().limits.decrement(key);
    this.#expect(`the hits of ${key} after a decrement`, await total(), hits.length - 1);
    await this.#adapters().limits.resetKey(key);
    this.#expect(`the hits of ${key} after a reset`, await total(), undefined);
  }

  /** All requests load before any writes back, and before `remove` begins. The key is read at the end. */
  async #overlap(
    call: Pick<Write, "kind" | "key" | "via">,
    request: SlowRequest,
    remove?: () => Promise<unknown>,
  ): Promise<void> {
    const loads: Promise<unknown>[] = [];
    const removed = Promise.withResolvers<void>();
    const writes = Array.from({ length: this.#requestCount() }, () =>
      this.recorder.write(call, async (id) => {
        const loaded = request(id);
        loads.push(loaded);
        const writeBack = await loaded;
        await Promise.allSettled(loads);
        if (remove === undefined) await this.#pause(1);
        else await (this.#below(3) === 0 ? removed.promise : this.#pause(SLOW_ROUND_TRIPS));
        await writeBack();
      }),
    );
    const removal = Promise.allSettled(loads)
      .then(() => remove && this.recorder.write({ ...call, kind: "delete" }, remove))
      .finally(removed.resolve);
    await Promise.all([...writes, removal]);
    await this.#read(call.key, "all");
  }

  async #read(key: string, shows: "all" | "final"): Promise<void> {
    const reader = this.#readers.get(key) as Reader;
    await this.recorder.read({ key, via: "adapter", shows }, () => reader(this.#adapters()));
  }

  #race<T>(call: (adapters: AtomicAdapters) => Promise<T>): Promise<T[]> {
    const racer = async (): Promise<T> => {
      await this.#pause(1);
      return await call(this.#adapters());
    };
    return Promise.all(Array.from({ length: this.#requestCount() }, racer));
  }

  #expect(what: string, got: unknown, wanted: unknown): void {
    if (!isDeepStrictEqual(got, wanted))
      this.wrongCounts.push(`${what}: ${JSON.stringify(got)}, want ${JSON.stringify(wanted)}`);
  }

  /** Half of the pauses are left out, so that many calls start at once. */
  async #pause(roundTripsMax: number): Promise<void> {
    if (this.#below(2) === 0) await sleep(this.#below(roundTripsMax * this.#around.roundTripMs));
  }

  #requestCount(): number {
    return 2 + this.#below(REQUESTS_MAX - 1);
  }

  #adapters(): AtomicAdapters {
    const all = this.#around.adapters();
    return all[this.#below(all.length)] as AtomicAdapters;
  }

  #below(limit: number): number {
    return this.#around.random.below(limit);
  }
}

function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, index) => index + 1);
}

function listKeyOf(user: string): string {
  return `active-sessions-${user}`;
}

async function listOf(auth: SecondaryStorage, user: string): Promise<Listed[]> {
  return JSON.parse((await auth.get(listKeyOf(user))) ?? "[]");
}

/** The calls of better-auth's `createSession`: it reads the list, and the result writes the list and the session. */
async function beginSignIn(
  auth: SecondaryStorage,
  userId: string,
  token: string,
  id: number,
): Promise<() => Promise<void>> {
  const list = await listOf(auth, userId);
  const now = new Date();
  const expiresAt = new Date(now.getTime() + LIFE_SECONDS * 1000);
  const dates = { createdAt: now, updatedAt: now };
  const session = { id: token, token, userId, expiresAt, ...dates, items: [id] };
  return async () => {
    const listed = [...list, { token, expiresAt: expiresAt.getTime() }];
    await auth.set(listKeyOf(userId), JSON.stringify(listed), LIFE_SECONDS);
    await auth.set(
      token,
      JSON.stringify({ session, user: { id: userId, ...dates } }),
      LIFE_SECONDS,
    );
  };
}

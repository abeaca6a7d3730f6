/**
 * Two applications, each with an invariant over several keys: accounts whose sum stays 0, and users with a unique index
 * of their addresses. Their keys are the first of the world.
 */
import type { KeyResult } from "../../support/linearizability.ts";
import type { KeyState } from "../key-state.ts";
import type { TransactionOptions } from "../options.ts";
import type { SeededRandom } from "../seeded-random.ts";
import type { TransactionPart } from "./transaction-history.ts";

/** What one read of all the application's keys has found. */
export type Snapshot = ReadonlyMap<KeyState, KeyResult>;

export interface Application {
  readonly keys: readonly KeyState[];
  /** A transaction that needs no read. */
  blind(random: SeededRandom): TransactionPart[];
  /** A transaction that commits only if what it depends on is still as in the snapshot. */
  after(random: SeededRandom, snapshot: Snapshot): TransactionPart[];
  /** Null if the invariant holds. */
  breach(snapshot: Snapshot): string | null;
}

export const APPLICATION_KEYS = { transfers: 3, index: 4, none: 0 } as const;
/** An account may be overdrawn by this much. */
const CREDIT = 600;

export function applicationOf(
  { application }: TransactionOptions,
  all: readonly KeyState[],
): Application | null {
  const keys = all.slice(0, APPLICATION_KEYS[application]);
  if (application === "none") return null;
  return application === "transfers" ? transfers(keys) : uniqueIndex(keys);
}

export function shuffled<T>(random: SeededRandom, items: readonly T[]): T[] {
  const left = [...items];
  return items.flatMap(() => left.splice(random.below(left.length), 1));
}

/** Writes the value, or deletes the key, if the key is as it was read. */
function replace(
  key: KeyState,
  read: KeyResult | undefined,
  value: string | null,
): TransactionPart {
  const revision = read?.revision;
  const condition = revision === undefined ? "absent" : { revision };
  const headers =
    revision === undefined ? { "if-none-match": "*" } : { "if-match": `"${revision}"` };
  const change = value === null ? ({ op: "delete" } as const) : ({ op: "put", value } as const);
  return { key, request: { ...change, condition }, ttlMs: 0, headers };
}

function transfers(keys: readonly KeyState[]): Application {
  const balanceIn = (snapshot: Snapshot, key: KeyState): number =>
    Number(snapshot.get(key)?.value ?? 0);
  /** One account pays one or two others. */
  const drawAmounts = (random: SeededRandom): (readonly [KeyState, number])[] => {
    const [payer, ...payees] = shuffled(random, keys).slice(0, random.pick([2, 2, 3]));
    const paid = payees.map((key) => [key, random.integer(1, CREDIT)] as const);
    const total = paid.reduce((sum, [, amount]) => sum + amount, 0);
    return shuffled(random, [[payer as KeyState, -total] as const, ...paid]);
  };
  return {
    keys,
    blind: (random) =>
      drawAmounts(random).map(([key, by]) => ({
        key,
        request: { op: "add", by, ...(by < 0 && { min: -CREDIT }) },
        ttlMs: 0,
      })),
    after: (random, snapshot) =>
      drawAmounts(random).map(([key, by]) =>
        replace(key, snapshot.get(key), String(balanceIn(snapshot, key) + by)),
      ),
    breach: (snapshot) => {
      const sum = keys.reduce((total, key) => total + balanceIn(snapshot, key), 0);
      return sum === 0 ? null : `the accounts sum to ${sum}`;
    },
  };
}

/** The value of a user is the key of its address, and the other way round. */
function uniqueIndex(keys: readonly KeyState[]): Application {
  const [users, addresses] = [keys.slice(0, 2), keys.slice(2)];
  const partnerIn = (snapshot: Snapshot, key: KeyState): KeyState | undefined =>
    keys.find(({ name }) => name === snapshot.get(key)?.value);
  const register = (random: SeededRandom, user: KeyState): TransactionPart[] => {
    const address = random.pick(addresses);
    return shuffled(random, [
      replace(user, undefined, address.name),
      replace(address, undefined, user.name),
    ]);
  };
  return {
    keys,
    blind: (random) => register(random, random.pick(users)),
    after: (random, snapshot) => {
      const user = random.pick(users);
      const old = partnerIn(snapshot, user);
      if (old === undefined) return register(random, user);
      // The condition on the user protects the old entry too.
      const release: TransactionPart = { key: old, request: { op: "delete" }, ttlMs: 0 };
      const next = random.chance(0.5) ? addresses.find((one) => one !== old) : undefined;
      const claim = next === undefined ? [] : [replace(next, undefined, user.name)];
      return shuffled(random, [
        replace(user, snapshot.get(user), next?.name ?? null),
        release,
        ...claim,
      ]);
    },
    breach: (snapshot) => {
      const dangling = keys.find((key) => {
        const partner = partnerIn(snapshot, key);
        return (
          snapshot.get(key)?.status === "ok" && (partner && partnerIn(snapshot, partner)) !== key
        );
      });
      if (dangling === undefined) return null;
      return `${dangling.name} points at ${snapshot.get(dangling)?.value}, which does not point back`;
    },
  };
}

/**
 * Proves that entries of a backup are restored, without reading their values back
 * (docs/internals/backup-format.md#the-check).
 *
 * A key is proven if a majority of its owners holds the entry's stamp and hash as its only value, and no owner that
 * responds holds anything else. A strict quorum read could have returned just that value, and no write that a majority
 * has acknowledged is overlooked. The command reads back every key that is not proven. So a shard that is moving, or
 * an owner that does not respond, only makes the check slower.
 */
import { FormatError } from "../../core/base/errors.ts";
import { type NamespaceId, type NodeId, parseNamespaceId } from "../../core/base/ids.ts";
import { type Key, makeKey } from "../../core/base/key.ts";
import {
  BACKUP_LINE_BYTES_MAX,
  BACKUP_LOAD_KEYS_AT_ONCE,
  BACKUP_WINDOW_TIMEOUT_MS,
} from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import {
  type BackupSibling,
  decodeBackupEntry,
  onlySmallValueOf,
} from "../../core/records/backup-entry.ts";
import type { ByteStream } from "../../env/byte-stream.ts";
import type { Timer } from "../../env/clock.ts";
import { SqliteError } from "../../env/sqlite.ts";
import { ask } from "../messages/ask.ts";
import type { Needs } from "../replica/context.ts";
import { routeOf } from "../routing/route.ts";
import { isStateOf, KEY_STATES, readStates, STATE_BYTES, type StatesDeps } from "./key-states.ts";

/** The wait for the other owners once a majority has decided each key. Then: they count as not responding. */
const STRAGGLER_WAIT_MS = 1_000;

type CheckDeps = StatesDeps & Needs<"adoptRefusal" | "channel">;

export interface CheckedEntries {
  readonly entries: number;
  /** Positions from 0, ascending. */
  readonly unproven: readonly number[];
}

interface Entry {
  readonly key: Key;
  readonly value: BackupSibling | null;
}

/** A claim that the owners of a key hold this value. */
interface Claim {
  readonly key: Key;
  readonly value: BackupSibling;
  readonly owners: readonly NodeId[];
  agreeing: number;
  isRefuted: boolean;
}

/** One message: the claims of one namespace that concern one owner. */
interface Question {
  readonly node: NodeId;
  readonly namespace: NamespaceId;
  readonly claims: Claim[];
}

export class EntryChecker {
  readonly #r: CheckDeps;
  /** Questions that outlived their check. Their owners get no more, so a slow one builds up no backlog. */
  readonly #overdue = new Set<Question>();

  constructor(r: CheckDeps) {
    this.#r = r;
  }

  /** Takes the lines of entries, without their values. @throws FormatError, and whatever the stream throws. */
  async check(stream: ByteStream): Promise<CheckedEntries> {
    const { membership } = this.#r;
    const entries = await readEntries(this.#r, stream);
    const layout = membership.layout();
    const claims = entries.map((entry) => (layout === undefined ? null : claimOf(layout, entry)));
    const open = claims.filter((claim) => claim !== null);
    if (layout !== undefined) await this.#poll(layout, open);
    const isCurrent = membership.layout()?.version === layout?.version;
    const unproven = claims.flatMap((claim, at) =>
      isCurrent && claim !== null && isProven(claim) ? [] : [at],
    );
    return { entries: entries.length, unproven };
  }

  /** Ends when all owners have responded, soon after a majority has decided each key, or at the timeout. */
  async #poll(layout: ActiveLayout, claims: readonly Claim[]): Promise<void> {
    const { clock } = this.#r.env;
    const pending = new Set(questionsOf(claims).filter(({ node }) => this.#isWorthAsking(node)));
    const { promise: isLate, resolve: giveUp } = Promise.withResolvers<void>();
    const timeout = clock.after(BACKUP_WINDOW_TIMEOUT_MS, giveUp);
    let stragglers: Timer | undefined;
    let isOver = false;
    const asking = [...pending].map(async (question) => {
      const states = await statesAt(this.#r, layout, question).finally(() => {
        pending.delete(question);
        this.#overdue.delete(question);
      });
      if (isOver || states === null) return;
      tally(question, states);
      if (claims.every(isDecided)) stragglers ??= clock.after(STRAGGLER_WAIT_MS, giveUp);
    });
    try {
      await Promise.race([Promise.all(asking), isLate]);
    } finally {
      isOver = true;
      timeout.cancel();
      stragglers?.cancel();
      for (const question of pending) this.#overdue.add(question);
    }
  }

  #isWorthAsking(node: NodeId): boolean {
    const r = this.#r;
    if ([...this.#overdue].some((question) => question.node === node)) return false;
    return node === r.self || r.membership.liveness(node) !== "down";
  }
}

async function readEntries({ env }: CheckDeps, stream: ByteStream): Promise<Entry[]> {
  const entries: Entry[] = [];
  for (;;) {
    const line = await stream.line(BACKUP_LINE_BYTES_MAX);
    if (line === null) return entries;
    if (entries.length === BACKUP_LOAD_KEYS_AT_ONCE)
      throw new FormatError(`Cannot check more than ${BACKUP_LOAD_KEYS_AT_ONCE} entries at once`);
    const entry = decodeBackupEntry(line);
    const key = makeKey(env.hasher, parseNamespaceId(entry.namespace), entry.key);
    entries.push({ key, value: onlySmallValueOf(entry) });
  }
}

/** Null if stamp and hash cannot prove the entry. The row of an atomic key or a counter is not what a get returns. */
function claimOf(layout: ActiveLayout, { key, value }: Entry): Claim | null {
  const owners = routeOf(layout, key)?.owners;
  if (value === null || owners === undefined) return null;
  const isPlain = layout.namespaceById(key.namespace)?.kind === undefined;
  const isMoving = owners.writes.length > 1;
  if (!isPlain || isMoving) return null;
  return { key, value, owners: owners.reads, agreeing: 0, isRefuted: false };
}

function questionsOf(claims: readonly Claim[]): Question[] {
  return [...Map.groupBy(claims, ({ key }) => key.namespace)].flatMap(([namespace, group]) => {
    const byNode = new Map<NodeId, Question>();
    for (const claim of group) {
      for (const node of claim.owners) {
        const question = byNode.get(node) ?? { node, namespace, claims: [] };
        question.claims.push(claim);
        byNode.set(node, question);
      }
    }
    return [...byNode.values()];
  });
}

/** Null if the owner reports nothing. */
async function statesAt(
  r: CheckDeps,
  { version: layoutVersion }: ActiveLayout,
  { node, namespace, claims }: Question,
): Promise<Uint8Array | null> {
  const keys = claims.map(({ key }) => key);
  if (node === r.self) {
    return await readStates(r, keys).catch((error: unknown) => {
      if (error instanceof SqliteError) return null;
      throw error;
    });
  }
  const request = { layoutVersion, namespace, keys: keys.map((key) => key.text) };
  const options = { timeoutMs: BACKUP_WINDOW_TIMEOUT_MS, queue: "direct" } as const;
  const states = await ask(r, node, KEY_STATES, request, options);
  return states?.length === STATE_BYTES * keys.length ? states : null;
}

function tally({ claims }: Question, states: Uint8Array): void {
  const view = new DataView(states.buffer, states.byteOffset, states.length);
  for (const [index, claim] of claims.entries()) {
    if (isStateOf(view, index, claim.value)) claim.agreeing += 1;
    else claim.isRefuted = true;
  }
}

function isProven({ owners, agreeing, isRefuted }: Claim): boolean {
  return !isRefuted && agreeing >= majorityOf(owners.length);
}

function isDecided(claim: Claim): boolean {
  return claim.isRefuted || isProven(claim);
}

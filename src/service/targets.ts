/** Resolves what a request names: its session, namespace, key and consistency. */

import type { NamespaceSettings } from "../cluster/settings/namespace-settings.ts";
import type { Permit } from "../core/access/permit.ts";
import { type Key, makeKey } from "../core/base/key.ts";
import { parseNamespaceName } from "../core/base/key-rules.ts";
import { COPIES_MAX, SESSION_ENTRIES_MAX, STALE_SECONDS_MAX } from "../core/base/limits.ts";
import type { Consistency, ConsistencyLevel } from "../core/layout/consistency.ts";
import { movedOf, type NamespaceEntry } from "../core/layout/layout.ts";
import { demandOf, NEW_SESSION, resumed, type Session } from "../core/records/session.ts";
import { within } from "../env/worker.ts";
import type { GetRequest, PutRequest } from "../replication/replica/requests.ts";
import type { Running } from "./entry.ts";
import type { NamespaceInput, Options } from "./inputs.ts";
import type { KeyOperation } from "./operation.ts";
import type { ServiceParts } from "./parts.ts";
import { confirmNamespace } from "./permissions.ts";
import {
  invalid,
  namespaceNotFound,
  namespaceRestoring,
  notFormed,
  notReady,
  type Refusal,
} from "./refusal.ts";

/** A namespace as this node currently knows it. */
export interface NamespaceView {
  readonly entry: NamespaceEntry;
  readonly settings: NamespaceSettings;
}

export interface KeyTarget extends NamespaceView {
  readonly operation: KeyOperation;
  readonly key: Key;
  /** The session as the request brought it. */
  readonly session: Session | null;
  /** Why the write is refused, unless it has a receipt. See receipts.ts. */
  deferred: Refusal | null;
}

/** @throws Refusal */
export function sessionOf(parts: ServiceParts, input: NamespaceInput): Session | null {
  const text = input.session ?? null;
  if (text === null) return null;
  const session = text === "new" ? NEW_SESSION : parts.sealer.readSession(text);
  const layout = parts.membership.layout();
  const moved = layout === undefined ? 0 : movedOf(layout.document);
  return resumed(session, moved, parts.sessionEntriesMax ?? SESSION_ENTRIES_MAX);
}

/** Resolves a single key. Returns a promise only for an unknown namespace. @throws Refusal */
export function locateKey(
  parts: ServiceParts,
  running: Running<KeyOperation>,
  input: NamespaceInput,
): KeyTarget | Promise<KeyTarget> {
  const { namespace, permit } = running.operation;
  const session = sessionOf(parts, input);
  const known = knownNamespace(parts, permit, namespace);
  if (known !== null) {
    demandOpen(known.entry, permit);
    return keyTarget(parts, known, running, session);
  }
  return findOpenNamespace(parts, permit, namespace, running).then((view) =>
    keyTarget(parts, view, running, session),
  );
}

/** As `findNamespace`, for an operation that reads or writes its keys. @throws Refusal */
export async function findOpenNamespace(
  parts: ServiceParts,
  permit: Permit,
  name: string,
  running?: Running,
): Promise<NamespaceView> {
  const view = await findNamespace(parts, permit, name, running);
  demandOpen(view.entry, permit);
  return view;
}

function demandOpen(entry: NamespaceEntry, permit: Permit): void {
  if (isClosedTo(entry, permit)) throw namespaceRestoring(entry.name);
}

function isClosedTo({ restoring }: NamespaceEntry, { restore }: Permit): boolean {
  return restoring !== undefined && restoring !== restore;
}

/**
 * The refusal that replaces an operation's result, if its namespace was closed while it ran; otherwise null. A node
 * that has missed the closing learns of it from the replicas during a request, whose result may then lack keys.
 */
export function closedMeanwhile(
  membership: ServiceParts["membership"],
  { id, name }: NamespaceEntry,
  permit: Permit,
  isWrite: boolean,
): Refusal | null {
  const entry = membership.layout()?.namespaceById(id);
  return entry !== undefined && isClosedTo(entry, permit)
    ? namespaceRestoring(name, isWrite)
    : null;
}

/** REQUIRES: the view is of the operation's namespace. */
export function keyTarget(
  { env }: ServiceParts,
  { entry, settings }: NamespaceView,
  { operation }: Running<KeyOperation>,
  session: Session | null,
): KeyTarget {
  const key = makeKey(env.hasher, entry.id, operation.key);
  return { operation, key, entry, settings, session, deferred: null };
}

/**
 * Asks peers before it refuses an unknown name, which another node may have just created. That counts against the
 * timeout of `running`. @throws Refusal
 */
export async function findNamespace(
  parts: ServiceParts,
  permit: Permit,
  name: string,
  running?: Running,
): Promise<NamespaceView> {
  const parsed = parseNamespaceName(name);
  if (!parsed.ok) throw invalid(parsed.reason);
  const known = knownNamespace(parts, permit, name);
  if (known !== null) return known;
  if (!(await refreshInTime(parts, running))) {
    throw notReady(
      `This node does not know the namespace "${name}", and its peers did not respond in time. Nothing was done`,
    );
  }
  const found = knownNamespace(parts, permit, name);
  if (found !== null) return found;
  if (!parts.membership.lacksNamespaces()) throw namespaceNotFound(name);
  // The namespace may exist, and "not found" would claim that its keys are gone.
  throw notReady(
    `This node's disk is full, so it cannot learn of new namespaces, and "${name}" may be one. Nothing was done; use another node`,
  );
}

/** Pulls the newest layout, within the timeout of `running`. False if the peers did not respond in time. */
export async function refreshInTime(parts: ServiceParts, running?: Running): Promise<boolean> {
  const { clock } = parts.env;
  const startMs = clock.monotonicMs();
  const leftMs = running?.leftMs(parts.requestTimeoutMs) ?? parts.requestTimeoutMs;
  const tookMs = await within(
    clock,
    leftMs,
    parts.refreshLayout().then(() => clock.monotonicMs() - startMs),
  );
  running?.noteLookup(tookMs ?? leftMs);
  return tookMs !== undefined && tookMs < leftMs;
}

function knownNamespace(parts: ServiceParts, permit: Permit, name: string): NamespaceView | null {
  const layout = parts.membership.layout();
  if (layout === undefined) throw notFormed();
  const entry = layout.namespaceByName(name);
  if (entry === undefined) return null;
  confirmNamespace(permit, entry, layout.document);
  return { entry, settings: parts.settings.get(entry.id) };
}

/** Shared objects, so that a request allocates none. */
export const CONSISTENCIES: Readonly<Record<ConsistencyLevel, Consistency>> = {
  one: { level: "one" },
  "local-quorum": { level: "local-quorum" },
  quorum: { level: "quorum" },
  "each-quorum": { level: "each-quorum" },
  all: { level: "all" },
};

/** A request's options, completed with the defaults of its namespace. */
export type Terms = Pick<GetRequest, "consistency" | "sloppy" | "conflict">;

/** @throws Refusal */
export function termsOf(
  options: Options | null | undefined,
  { entry, settings }: NamespaceView,
  countName: "r" | "w",
): Terms {
  if (entry.kind === "atomic") return atomicTerms(options, countName);
  const wanted = options?.consistency ?? settings.consistency;
  if (typeof wanted === "number") checkCount(countName, wanted, COPIES_MAX);
  // These levels need particular owners, so a fallback can never count.
  const isStrictLevel = wanted === "all" || wanted === "each-quorum";
  const sloppy = options?.sloppy ?? (!settings.strict && !isStrictLevel);
  if (sloppy && settings.strict) throw invalid("sloppy=true is refused: the namespace is strict");
  if (sloppy && isStrictLevel) {
    throw invalid("sloppy=true contradicts consistency=all and each-quorum");
  }
  const consistency = typeof wanted === "number" ? { count: wanted } : CONSISTENCIES[wanted];
  return { consistency, sloppy, conflict: options?.conflict ?? settings.conflict };
}

/** An atomic key has one value, so every conflict policy gives the same result. Namespace defaults do not apply. */
function atomicTerms(options: Options | null | undefined, countName: "r" | "w"): Terms {
  checkAtomicConsistency(options?.consistency ?? "quorum", countName);
  if (options?.sloppy === true) {
    throw invalid("sloppy=true is refused: only the owners of an atomic key count");
  }
  return {
    consistency: CONSISTENCIES.quorum,
    sloppy: false,
    conflict: options?.conflict ?? "latest",
  };
}

/** @throws Refusal */
export function checkAtomicConsistency(
  wanted: ConsistencyLevel | number,
  countName: "r" | "w",
): void {
  if (wanted === "quorum") return;
  const name = typeof wanted === "number" ? countName : "consistency";
  throw invalid(`${name}=${wanted} is refused: an atomic namespace always uses consistency=quorum`);
}

/** @throws Refusal */
export function checkCount(name: string, count: number, max: number): void {
  if (Number.isInteger(count) && count >= 1 && count <= max) return;
  throw invalid(`Cannot take ${name}=${count}: want a whole number from 1 to ${max}`);
}

/** Null if the get must not be stale. @throws Refusal */
export function staleSecondsOf(options: Options | null | undefined): number | null {
  const seconds = options?.staleSeconds ?? null;
  if (seconds === null || (seconds >= 0 && seconds <= STALE_SECONDS_MAX)) return seconds;
  throw invalid(`Cannot take stale=${seconds}: want seconds from 0 to ${STALE_SECONDS_MAX}`);
}

/** The request for a get, and the common part of a write. `operations`: the size of its batch. */
export function keyRequest(
  target: KeyTarget,
  terms: Terms,
  timeoutMs: number,
  isBulk = false,
  operations = 1,
): GetRequest {
  const { key, operation } = target;
  // Atomic keys are linearizable, which implies every session guarantee.
  const session = target.entry.kind === "atomic" ? null : target.session;
  return {
    key,
    namespace: target.entry,
    consistency: terms.consistency,
    sloppy: terms.sloppy,
    conflict: terms.conflict,
    timeoutMs,
    session:
      session === null
        ? null
        : demandOf(session, key.hash, operation.kind === "get" ? operations : 0),
    isBulk,
  };
}

/** Lists the fields, because adding fields after a spread is slow, and every put comes through here. */
export function putRequest(
  head: GetRequest,
  write: Pick<PutRequest, "context" | "ifMatch" | "ifNoneMatch" | "content">,
): PutRequest {
  return {
    key: head.key,
    namespace: head.namespace,
    consistency: head.consistency,
    sloppy: head.sloppy,
    conflict: head.conflict,
    timeoutMs: head.timeoutMs,
    session: head.session,
    isBulk: head.isBulk === true,
    context: write.context,
    ifMatch: write.ifMatch,
    ifNoneMatch: write.ifNoneMatch,
    content: write.content,
  };
}

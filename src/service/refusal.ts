/** Why an operation did not succeed. Each interface maps the codes to its own errors. */
import type { AtomicRefusal } from "../core/atomic/operations.ts";
import { counted } from "../core/base/counted.ts";
import type { NamespaceEntry } from "../core/layout/layout.ts";
import { closedText } from "../core/layout/namespace-restore.ts";
import type { AckCounts } from "../core/layout/quorum.ts";
import { DiskFullError } from "../env/disk.ts";
import { DiskFaultError, OpenFilesError } from "../env/files.ts";
import type { Failure, ListShortfall } from "../replication/replica/requests.ts";

export type RefusalCode =
  | "bad_request"
  | "key_too_long"
  | "payload_too_large"
  | "invalid_session"
  | "invalid_context"
  | "invalid_cursor"
  | "forbidden"
  | "namespace_not_found"
  | "namespace_restoring"
  | "plain_namespace"
  | "transactions_disabled"
  | "too_many_siblings"
  | "precondition_failed"
  | "idempotency_mismatch"
  | "not_a_number"
  | "members_too_old"
  | "receipt_dropped"
  | "quorum_not_reached"
  | "session_not_reached"
  | "not_formed"
  | "not_ready"
  | "unavailable"
  | "overloaded"
  | "rate_limited"
  | "quota_exceeded"
  | "disk_full"
  | "internal";

const TRANSIENT: readonly RefusalCode[] = [
  "session_not_reached",
  "not_formed",
  "not_ready",
  "overloaded",
];

/** Checks throw it; the service's operations return it. */
export class Refusal extends Error {
  override readonly name = "Refusal";
  readonly kind = "refused";
  readonly code: RefusalCode;
  /** Facts for the client, such as `acks` or `bytesMax`. */
  readonly extra: Readonly<Record<string, unknown>>;
  /** The missing namespace, for `namespace_not_found`. */
  namespace: string | null = null;
  /** For `namespace_not_found`: the request, if a plain namespace might not serve it. */
  neededFor: "add" | "touch" | "take" | "batch" | "transaction" | null = null;
  /** For `rate_limited`. */
  retryAfterSeconds: number | null = null;
  /** It is returned for many operations, because making an error costs more than serving a get. */
  isShared = false;

  constructor(code: RefusalCode, message: string, extra: Refusal["extra"] = {}) {
    super(message);
    this.code = code;
    this.extra = extra;
  }

  /** Nothing was done, and the same request may succeed in a moment. */
  get isTransient(): boolean {
    return TRANSIENT.includes(this.code);
  }
}

/** The refusal that a thrown error stands for; null for a bug. */
export function refusalOf(error: unknown): Refusal | null {
  if (error instanceof Refusal) return error;
  if (error instanceof OpenFilesError) return overloaded(`${error.message}, or use another node`);
  if (error instanceof DiskFaultError) {
    const message = `This node's disk has failed: ${error.message}. Use another node`;
    // It may have come at any step of a write.
    return new Refusal("unavailable", message, { indeterminate: true });
  }
  if (!(error instanceof DiskFullError)) return null;
  const message = `This node's disk is full: ${error.message}. Free some space, or use another node`;
  return new Refusal("disk_full", message);
}

/** As `refusalOf`, but rethrows a bug. */
export function refused(error: unknown): Refusal {
  const refusal = refusalOf(error);
  if (refusal === null) throw error;
  return refusal;
}

export function invalid(message: string): Refusal {
  return new Refusal("bad_request", message);
}

/** REQUIRES: it is certain that nothing was done. */
export function overloaded(message: string): Refusal {
  return new Refusal("overloaded", message, { indeterminate: false });
}

/** The refusal of admission control. */
export const NOT_ADMITTED = overloaded(
  "The node is too busy to finish this request in time. Nothing was done; retry after the time in Retry-After",
);
NOT_ADMITTED.isShared = true;

export function rateLimited(namespace: string, perSecond: number, seconds: number): Refusal {
  const refusal = new Refusal(
    "rate_limited",
    `The namespace "${namespace}" is limited to ${counted(perSecond, "operation")} a second on each node. Nothing was done; retry after ${seconds} s`,
    { indeterminate: false },
  );
  refusal.retryAfterSeconds = seconds;
  refusal.isShared = true;
  return refusal;
}

/** `indeterminate` if the write may be the retry of one that was stored. */
export function quotaExceeded(
  namespace: string,
  bytes: number,
  bytesMax: number,
  indeterminate: boolean,
): Refusal {
  const caveat = indeterminate ? "If it is a retry, an earlier attempt may have been stored. " : "";
  return new Refusal(
    "quota_exceeded",
    `The namespace "${namespace}" holds ${counted(bytes, "byte")}, above its quota of ${bytesMax}. This attempt was refused because it would enlarge its key. ${caveat}Delete keys, or raise bytesMax`,
    { indeterminate },
  );
}

export function quotaWasExceeded(namespace: string): Refusal {
  return new Refusal(
    "quota_exceeded",
    `The namespace "${namespace}" was above its quota at another attempt of this write. Nothing was stored: send it with a new idempotency key or a higher sequence`,
    { indeterminate: false },
  );
}

/** REQUIRES: it is certain that nothing was done. */
export function notReady(message: string): Refusal {
  return new Refusal("not_ready", message, { indeterminate: false });
}

export function notFormed(): Refusal {
  return new Refusal(
    "not_formed",
    "The cluster is still forming, or this node has not joined or is recovering. Nothing was stored; retry shortly, or use another node. If this persists, check the node's /readyz and log",
  );
}

export function namespaceNotFound(namespace: string): Refusal {
  const refusal = new Refusal("namespace_not_found", `There is no namespace "${namespace}"`);
  refusal.namespace = namespace;
  return refusal;
}

/** `indeterminate` for a write that was under way when this node learned of the restore. */
export function namespaceRestoring(namespace: string, indeterminate = false): Refusal {
  const effect = indeterminate ? "The write may or may not have been stored" : "Nothing was done";
  const message = `${closedText(namespace)}. ${effect}; see \`gyre status\``;
  return new Refusal("namespace_restoring", message, { indeterminate });
}

/** The refusal of a transaction that one of its operations has caused. */
export function atOperation({ code, message, extra }: Refusal, index: number): Refusal {
  return new Refusal(code, message, { index, ...extra });
}

/** Notes what a missing namespace was needed for. */
export function neededFor(refusal: Refusal, request: Refusal["neededFor"]): Refusal {
  if (refusal.namespace !== null) refusal.neededFor = request;
  return refusal;
}

function causeOf(failure: Extract<Failure, { status: "quorum-not-reached" }>): string {
  const { acks, needed, indeterminate, isContended, list } = failure;
  if (isContended) return "Other transactions held a key of this request until its deadline";
  if (list !== undefined) return listShortfallOf(list);
  return shortfallOf(acks, needed, indeterminate ? "have the write" : "responded");
}

/** A quorum can fail although the count is met, because it also matters which replicas respond. */
function shortfallOf({ primary, fallback, of }: AckCounts, needed: number, did: string): string {
  const count = primary + fallback;
  if (count < needed) return `${count} of the ${counted(needed, "required replica")} ${did}`;
  return (
    `${count} of ${counted(of, "replica")} ${did}, but an owner that the quorum needs is missing: a next owner while the key's ` +
    "shard moves (see gyre cluster ring), or an owner that the consistency level requires"
  );
}

function listShortfallOf({ shards, of, down, rebuilding, worksAtOne }: ListShortfall): string {
  // The ids are shortened as in `gyre status`.
  const named = (label: string, nodes: readonly string[]): string =>
    nodes.length === 0 ? "" : `. ${label}: ${nodes.map((id) => id.slice(0, 8)).join(", ")}`;
  const where =
    of === 1 ? "the shard that holds these keys" : `${shards} of ${counted(of, "shard")}`;
  return (
    `Cannot list: too few replicas responded in ${where}` +
    named("Nodes that are down or did not respond", down) +
    named("Nodes that are rebuilding", rebuilding) +
    (worksAtOne ? ". A list with consistency=one would work, but may miss recent writes" : "")
  );
}

function gapsNote({
  gaps,
  outdated,
  waitsFor,
}: Extract<Failure, { status: "quorum-not-reached" }>): string {
  if (gaps !== undefined) {
    return `. The cluster was restored from backups that lack the shards ${gaps} (policy/partitions): restore other backups, or run \`gyre cluster accept-gaps\``;
  }
  if (outdated !== undefined) {
    const nodes = outdated.map((id) => id.slice(0, 8)).join(", ");
    return `. Owners that run on an outdated database, and may lack writes: ${nodes}. See \`gyre status\``;
  }
  if (waitsFor === undefined) return "";
  return `. The cluster was restored and is waiting for the members ${waitsFor.join(", ")}: see \`gyre status\``;
}

/** As seconds, these are the years 2001 to 5138. As milliseconds, they end in 1973. */
const ISSUED_IN_SECONDS = { min: 1e9, max: 1e11 };

function adviceOnUnit(issuedMs: number | null): string {
  const { min, max } = ISSUED_IN_SECONDS;
  if (issuedMs === null || issuedMs < min || issuedMs >= max) return "";
  return `. The issue time ${issuedMs} looks like seconds: Gyre-Issued and issuedMs want milliseconds since 1970`;
}

function atomicRefusal(failure: AtomicRefusal, issuedMs: number | null): Refusal {
  switch (failure.status) {
    case "out-of-range":
      return new Refusal(
        "precondition_failed",
        `The key holds ${failure.value}, and the sum would be out of range. Nothing was added`,
        {
          reason: "out_of_range",
          value: failure.value,
          ...(failure.expiresAtMs !== 0 && { expiresAtMs: failure.expiresAtMs }),
        },
      );
    case "not-a-number":
      return new Refusal(
        "not_a_number",
        "Cannot add: the value and the sum must be whole decimal numbers of at most 2^53-1. With windowMs, the key must be missing or hold a window of that length. Nothing was added",
      );
    case "sequence-outdated":
      return new Refusal(
        "idempotency_mismatch",
        "This idempotency key has already been used with a higher sequence. Nothing was done",
      );
    case "receipt-dropped":
      return new Refusal(
        "receipt_dropped",
        `The key no longer remembers writes issued that long ago. This attempt did nothing; an earlier one may have taken effect${adviceOnUnit(issuedMs)}`,
        { horizonMs: failure.horizonMs },
      );
    case "too-many-lanes":
      return overloaded(
        "The key holds too many idempotency keys. Nothing was done. Retry later, or avoid the limit: use one idempotency key for each worker with a rising sequence (Gyre-Sequence), or send an issue time (Gyre-Issued, issuedMs in gyre-client)",
      );
  }
}

export function refusalOfFailure(
  failure: Failure,
  namespace: string,
  kind?: NamespaceEntry["kind"],
  issuedMs: number | null = null,
): Refusal {
  switch (failure.status) {
    case "quorum-not-reached": {
      const { acks, needed, indeterminate } = failure;
      const shortfall = causeOf(failure);
      const advice =
        kind === "counters"
          ? "an add that is repeated may count twice"
          : "read the key to find out, or retry with the same idempotency key";
      const message = indeterminate
        ? `${shortfall}. It may or may not take effect: ${advice}`
        : shortfall;
      return new Refusal("quorum_not_reached", message + gapsNote(failure), {
        indeterminate,
        needed,
        acks,
        ...(failure.isContended && { contended: true }),
      });
    }
    case "session-not-reached":
      return new Refusal(
        "session_not_reached",
        "The responding replicas lack a version that the session has seen, or are too few to rule that out. Nothing was done; retry, or start a new session to accept their version",
        { acks: failure.acks },
      );
    case "not-formed":
      return notFormed();
    case "overloaded":
      return overloaded("Nothing was done; retry shortly");
    case "disk-full":
      return new Refusal(
        "disk_full",
        `No free space on the disk of ${failure.disk ?? "the coordinator"}. Nothing was stored. Reads and deletes still work; free some space there, or write to another node`,
      );
    case "namespace-not-found":
      return namespaceNotFound(namespace);
    case "namespace-renewed":
      return notReady(
        `This node has just learned that the namespace "${namespace}" was deleted and recreated. Nothing was done; retry`,
      );
    case "too-many-siblings":
      return new Refusal(
        "too_many_siblings",
        `The key has ${counted(failure.siblings, "sibling")}: get it with conflict=siblings, merge them, and put the result with the context of that get`,
        { siblings: failure.siblings },
      );
    case "precondition-failed":
      return new Refusal("precondition_failed", "The key does not meet the request's condition");
    case "idempotency-mismatch":
      return new Refusal(
        "idempotency_mismatch",
        kind === "atomic"
          ? "An earlier write with this idempotency key and sequence was a different request: use a new key or a higher sequence for a new write"
          : "An earlier write with this idempotency key had a different value: use a new key for a new write",
      );
    case "out-of-range":
    case "not-a-number":
    case "sequence-outdated":
    case "receipt-dropped":
    case "too-many-lanes":
      return atomicRefusal(failure, issuedMs);
    case "count-above-policy":
      return invalid(
        `Cannot wait for ${counted(failure.asked, "replica")}: the namespace keeps ${counted(failure.copies, "copy", "copies")} of each key`,
      );
    case "count-above-owners":
      return new Refusal(
        "quorum_not_reached",
        `Cannot wait for ${counted(failure.asked, "replica")}: only ${counted(failure.owners, "node currently owns", "nodes currently own")} the key`,
        { indeterminate: false, needed: failure.asked, owners: failure.owners },
      );
  }
}

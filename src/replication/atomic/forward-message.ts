/** The peer message pass: an operation for another owner to run (docs/internals/protocol/atomic-messages.md). */
import type { WireFields } from "../../cluster/peers/wire/peer-channel.ts";
import {
  appended,
  boolean,
  checked,
  count,
  int,
  nested,
  nullable,
  optional,
  single,
  struct,
  text,
  union,
  wireStruct,
} from "../../cluster/peers/wire/wire-struct.ts";
import type { AtomicOperation, AtomicResult, AtomicWrite } from "../../core/atomic/apply.ts";
import { TOMBSTONE, valueSibling } from "../../core/atomic/columns.ts";
import { touchMark, valueRevisionOf } from "../../core/atomic/touches.ts";
import { WINDOW_MS_MAX } from "../../core/atomic/window-log.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import { KEY_BYTES_MAX } from "../../core/base/limits.ts";
import { decodeAddress } from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";
import { ACKS } from "../messages/forward-message.ts";
import {
  ADD_REFUSALS,
  CHANGES,
  CONDITIONS,
  content,
  FIELDS_MAX,
  LEDGER_REFUSALS,
  retry,
  signed,
  touches,
} from "./forward-fields.ts";
import { pending, STEP_RESULTS, step } from "./forward-steps.ts";
import type { JobOutcome, JobRequest } from "./job.ts";

export interface ForwardedJob extends Omit<JobRequest, "timeoutMs"> {
  readonly layoutVersion: number;
  /** Differs between all forwards of the sender, so that the receiver notices a message that arrives twice. */
  readonly id: string;
  /** The sender has tried every owner, so one that would rather not write must do so. */
  readonly insists: boolean;
}

const etag = text(128);
/** A last field that is left out unless it is true. */
export const onlyTrue = optional(checked(boolean, (value) => value, "true"));

const write = struct<AtomicWrite>(
  {
    change: union<"op", AtomicWrite["change"]>(
      "op",
      {
        ...CHANGES,
        slide: {
          by: signed,
          max: nullable(count),
          windowMs: int(1, WINDOW_MS_MAX),
          atMs: nullable(count),
          expiresAtMs: count,
        },
        touch: { expiresAtMs: count, ifTtlBelowMs: optional(count) },
        take: {},
        restore: { ...content, expiresAtMs: count, revision: count },
      },
      FIELDS_MAX,
    ),
    ...CONDITIONS,
    retry,
    ttlMs: appended(count, 0),
    touches,
  },
  FIELDS_MAX,
);

export const GET: AtomicOperation = { change: { op: "get" } };

const MESSAGE = wireStruct({
  layoutVersion: int(1),
  namespace: int(1),
  key: text(KEY_BYTES_MAX),
  id: text(64),
  hops: int(1, 2),
  insists: boolean,
  isBulk: boolean,
  write: nullable(write),
  step: optional(step),
});

function encodeJob(message: ForwardedJob): WireFields {
  const { layoutVersion, key, id, hops, insists, isBulk, operation } = message;
  return MESSAGE.encode({
    layoutVersion,
    namespace: key.namespace,
    key: key.text,
    id,
    hops,
    insists,
    isBulk,
    write: "retry" in operation && !("step" in operation) ? operation : null,
    step: "step" in operation ? operation : undefined,
  });
}

/** @throws PeerError refused `bad_message` */
function decodeJob(hasher: Hasher, fields: WireFields): ForwardedJob {
  const { layoutVersion, key } = decodeAddress(hasher, fields);
  const { id, hops, insists, isBulk, write, step } = MESSAGE.decode(fields);
  return { layoutVersion, key, id, hops, insists, isBulk, operation: step ?? write ?? GET };
}

const SIBLING = wireStruct({
  ballot: count,
  revision: count,
  deleted: boolean,
  ...content,
  expiresAtMs: count,
  hi: count,
  lo: count,
  valueRevision: optional(count),
});

const sibling = nested<Extract<AtomicResult, { status: "read" }>["value"]>(
  {
    encode: (read) =>
      SIBLING.encode({
        ...read,
        ...read.valueHash,
        ballot: read.dot.counter,
        revision: read.stamp,
        value: read.value as Uint8Array,
        valueRevision: read.bodyDigest === "" ? undefined : valueRevisionOf(read),
      }),
    decode: (fields) => {
      const { ballot, revision, hi, lo, valueRevision, ...rest } = SIBLING.decode(fields);
      const bodyDigest = valueRevision === undefined ? "" : touchMark(valueRevision);
      const shown = { ...rest, valueBytes: rest.value.length, valueHash: { hi, lo }, bodyDigest };
      return valueSibling(ballot, revision, rest.deleted ? TOMBSTONE : shown);
    },
  },
  FIELDS_MAX,
);

const acks = nested(ACKS, FIELDS_MAX);

const outcome = union<"status", JobOutcome>(
  "status",
  {
    decided: {
      result: union<"status", AtomicResult>(
        "status",
        {
          read: { value: sibling, pending: optional(pending), isOverdue: onlyTrue },
          written: { revision: count, etag },
          added: { value: signed, expiresAtMs: count, revision: count, etag },
          touched: { expiresAtMs: count, revision: count, etag },
          taken: { ...content, revision: count },
          absent: {},
          "precondition-failed": { etag: nullable(etag) },
          ...ADD_REFUSALS,
          ...LEDGER_REFUSALS,
          ...STEP_RESULTS,
        },
        FIELDS_MAX,
      ),
      acks,
      mayHaveApplied: onlyTrue,
    },
    "quorum-not-reached": { acks, needed: count, indeterminate: boolean, isContended: onlyTrue },
    "disk-full": { disk: text(1024) },
    "not-formed": {},
    overloaded: {},
    "namespace-not-found": {},
  },
  FIELDS_MAX,
);

export const JOB_OUTCOME = single("outcome", outcome);

/** A full disk is an outcome of the operation. */
export const FORWARD_JOB = dataMessage({
  id: 71,
  name: "pass",
  onDiskFull: "maybe-stored",
  skipsBarrier: "both",
  isAwaited: true,
  // A second copy of the message must be refused as `duplicate` before anything else is checked.
  layout: "in-handler",
  showsRows: true,
  request: { encode: encodeJob, decode: (fields, hasher) => decodeJob(hasher, fields) },
  response: JOB_OUTCOME,
  keysIn: ({ key }) => [key],
  lateKeys: "in-handler",
});

/** Bulk puts and deletes. The whole body is checked before the first write, and then runs as a series of batches. */

import { isBytes } from "../../core/base/bytes.ts";
import {
  BATCH_OPS_MAX,
  CLOUDFLARE_BULK_BYTES_MAX,
  CLOUDFLARE_BULK_STEP_BYTES,
} from "../../core/base/limits.ts";
import type { BatchItemInput } from "../../service/inputs.ts";
import { checkWrite, valueBytesMaxOf } from "../../service/kinds.ts";
import { batchOperation, callerOf } from "../../service/operation.ts";
import { allowKey } from "../../service/permissions.ts";
import { invalid, type Refusal } from "../../service/refusal.ts";
import type { Steps } from "../../service/service.ts";
import type { NamespaceView } from "../../service/targets.ts";
import { TimeSlice } from "../../service/time-slice.ts";
import { feedBody } from "../body/feed-body.ts";
import { isGone, mayPredatePause, remoteOf, senderOf } from "../message/http-request.ts";
import { inItem, KeysParser, PairsParser } from "./bulk-bodies.ts";
import type { Call } from "./call.ts";
import { CallOptions } from "./keys.ts";
import { checkSize } from "./rules.ts";

type Write = BatchItemInput & { readonly key: string };

export interface BulkOutcome {
  /** Items of the body, duplicates included. */
  readonly successes: number;
  /** Not written, or with an unknown outcome. */
  readonly failedKeys: readonly string[];
  /** Null if all succeeded. An indeterminate refusal takes precedence. */
  readonly cause: Refusal | null;
}

/** @throws HttpProblem or Refusal, and then nothing was written. */
export function bulkWrite(call: Call, kind: "put" | "delete"): Promise<BulkOutcome> {
  const operation = batchOperation(call.permit, call.namespace, ["write"], senderOf(call.req));
  return call.deps.service.compound(operation, (steps) => receiveAndWrite(call, steps, kind));
}

async function receiveAndWrite(
  call: Call,
  steps: Steps,
  kind: "put" | "delete",
): Promise<BulkOutcome> {
  const { deps, req, namespace } = call;
  const view = await steps.findNamespace(namespace);
  checkWrite(view, kind, {});
  const parser = kind === "put" ? new PairsParser(deps.env.clock.wallMs()) : new KeysParser();
  await feedBody(req, callerOf(call), parser, CLOUDFLARE_BULK_BYTES_MAX);
  const items = parser
    .end()
    .map((item): Write => (typeof item === "string" ? { kind, key: item } : { kind, ...item }));
  const writes = await checkedWrites(call, view, items);
  steps.chargeItems(writes.length);
  const { left, cause } = await writeAll(call, steps, writes);
  const failed = new Set(left.map(({ key }) => key));
  const successes = items.filter(({ key }) => !failed.has(key)).length;
  return { successes, failedKeys: [...failed], cause };
}

/** Checks rights and values. Of several items with one key, the last one wins. */
async function checkedWrites(
  { deps, permit, namespace }: Call,
  view: NamespaceView,
  items: readonly Write[],
): Promise<readonly Write[]> {
  const timeSlice = new TimeSlice(deps.env.clock);
  const writes = new Map<string, Write>();
  for (const [index, item] of items.entries()) {
    const { key, value = [] } = item;
    try {
      allowKey(permit, "write", namespace, key);
      let valueBytes = 0;
      for (const piece of isBytes(value) ? [value] : value) {
        valueBytes += piece.length;
        while (timeSlice.shouldPause) await timeSlice.pause();
      }
      checkSize("Value", valueBytes, valueBytesMaxOf(view));
      writes.set(key, { ...item, valueBytes });
    } catch (error) {
      throw inItem(error, index);
    }
  }
  return [...writes.values()];
}

/** A busy node completes only part of a batch. The rest is sent again for as long as each batch makes progress. */
async function writeAll(call: Call, steps: Steps, writes: readonly Write[]) {
  let left = writes;
  while (left.length > 0) {
    // A client that gave up may have written newer values since.
    if (isGone(call.req)) return { left, cause: invalid("The client has disconnected") };
    const results = await writeSome(call, steps, left);
    left = left.filter((_, index) => results[index] !== null);
    const refusals = results.filter((result) => result !== null);
    const cause =
      refusals.find(({ extra }) => extra["indeterminate"] === true) ??
      refusals.find(({ isTransient }) => !isTransient || refusals.length === results.length);
    if (cause !== undefined) return { left, cause };
  }
  return { left, cause: null };
}

/** Runs the first writes as one batch. Returns null for each that succeeded. */
async function writeSome(
  call: Call,
  steps: Steps,
  writes: readonly Write[],
): Promise<readonly (Refusal | null)[]> {
  const operations: Write[] = [];
  let bytes = 0;
  for (const write of writes) {
    bytes += write.valueBytes ?? 0;
    if (operations.push(write) === BATCH_OPS_MAX || bytes >= CLOUDFLARE_BULK_STEP_BYTES) break;
  }
  const done = await steps.batch(call.permit, {
    namespace: call.namespace,
    isGone: () => isGone(call.req),
    remote: () => remoteOf(call.req),
    open: () => ({
      writes: new CallOptions(call),
      mayEndLate: true,
      requestId: call.req.requestId,
      receive: () => Promise.resolve({ operations, bytes }),
      mayPredatePause: () => mayPredatePause(call.req),
      valueCost: () => 0,
      render: (outcome) => (outcome.kind === "refused" ? outcome : null),
    }),
  });
  return done.kind === "refused" ? [done] : done.results;
}

/** Reads up to 100 keys into one JSON object. */
import { utf8Encode } from "../../core/base/bytes.ts";
import {
  CLOUDFLARE_BULK_GET_BODY_BYTES_MAX,
  CLOUDFLARE_BULK_GET_BYTES_MAX,
} from "../../core/base/limits.ts";
import type { Sibling } from "../../core/records/version.ts";
import { ValueLostError } from "../../replication/replica/requests.ts";
import { batchOperation } from "../../service/operation.ts";
import { refusalOf } from "../../service/refusal.ts";
import type { Steps } from "../../service/service.ts";
import { TimeSlice } from "../../service/time-slice.ts";
import { readBody } from "../body/body.ts";
import {
  plainHeaders,
  problemOfThrown,
  segmentsResponse,
  senderOf,
} from "../message/http-request.ts";
import { HttpProblem, unavailable } from "../message/problem.ts";
import { closeSegments, type Segment, totalBytes, type ValueSegment } from "../message/segments.ts";
import { type BulkGet, parseBulkGet } from "./bulk-bodies.ts";
import type { Call } from "./call.ts";
import { embeddedValue } from "./embedded-value.ts";
import { accepted } from "./errors.ts";
import { keyInput } from "./keys.ts";
import { expirationOf } from "./rules.ts";

/** How a protocol wraps the object of values. */
interface Frame {
  readonly before: string;
  readonly after: string;
  readonly showsExpiration: boolean;
}

type Found = Map<string, ValueSegment & { readonly sibling: Sibling }>;

/** Fails as a whole if one key cannot be read: null would claim that it has no value. @throws HttpProblem, Refusal */
export function bulkGetResponse(call: Call, frame: Frame): Promise<Response> {
  const operation = batchOperation(call.permit, call.namespace, ["read"], senderOf(call.req));
  return call.deps.service.compound(operation, (steps) => readAll(call, steps, frame));
}

async function readAll(call: Call, steps: Steps, frame: Frame): Promise<Response> {
  const { req } = call;
  const asked = parseBulkGet(await readBody(req, CLOUDFLARE_BULK_GET_BODY_BYTES_MAX));
  const found: Found = new Map();
  let segments: readonly Segment[];
  try {
    await openValues(call, steps, asked, found);
    segments = await render(asked, found, frame, new TimeSlice(req.env.clock));
  } catch (error) {
    closeSegments([...found.values()]);
    // This POST writes nothing, so a bug leaves no unknown outcome.
    if (!(error instanceof ValueLostError))
      throw refusalOf(error) ?? problemOfThrown(req, error, false);
    throw unavailable(
      `Cannot read a large value now: ${error.message}. Retry, or use another node`,
    );
  }
  return await segmentsResponse(req, 200, plainHeaders(req, "application/json"), segments);
}

/** Uses single gets, because a batch cannot be served from the stale cache. */
async function openValues(call: Call, steps: Steps, asked: BulkGet, found: Found): Promise<void> {
  const { service } = call.deps;
  await steps.findNamespace(call.namespace);
  steps.chargeItems(asked.keys.length);
  const reads = asked.keys.map(async (key) => {
    const input = keyInput({ ...call, key }, asked.staleSeconds);
    const read = accepted(await steps.get(call.permit, input));
    const [sibling] = read.found.chosen;
    if (sibling === undefined) return;
    const source = service.openValue(read, sibling);
    found.set(key, { sibling, source, start: 0, end: sibling.valueBytes, isBase64: false });
  });
  // Wait for all before failing, so that no value is opened after the others were closed.
  for (const read of await Promise.allSettled(reads)) {
    if (read.status === "rejected") throw read.reason;
  }
  if (totalBytes([...found.values()]) <= CLOUDFLARE_BULK_GET_BYTES_MAX) return;
  throw new HttpProblem(
    "payload_too_large",
    `Total size of request exceeds the limit of ${CLOUDFLARE_BULK_GET_BYTES_MAX / 2 ** 20}MB`,
  );
}

async function render(
  asked: BulkGet,
  found: Found,
  frame: Frame,
  timeSlice: TimeSlice,
): Promise<Segment[]> {
  const segments: Segment[] = [];
  let text = frame.before;
  for (const [index, key] of asked.keys.entries()) {
    text += `${index === 0 ? "{" : ","}${JSON.stringify(key)}:`;
    const value = found.get(key);
    if (value === undefined) {
      text += "null";
      continue;
    }
    segments.push(utf8Encode(asked.withMetadata ? `${text}{"value":` : text));
    segments.push(await embeddedValue(value, asked.isJson, timeSlice));
    text = asked.withMetadata ? `${fieldsAfterValue(value.sibling, frame)}}` : "";
  }
  return [...segments, utf8Encode(`${text}}${frame.after}`)];
}

function fieldsAfterValue(sibling: Sibling, { showsExpiration }: Frame): string {
  const metadata = `,"metadata":${sibling.metadata || "null"}`;
  const expiration = showsExpiration ? expirationOf(sibling) : undefined;
  return expiration === undefined ? metadata : `${metadata},"expiration":${expiration}`;
}

/** Operations on single keys, and listings, as both protocols need them. All throw an HttpProblem or a Refusal. */

import { concatBytes } from "../../core/base/bytes.ts";
import {
  CLOUDFLARE_FORM_EXTRA_BYTES,
  CLOUDFLARE_LIST_FILL_MS,
  CLOUDFLARE_LIST_SEARCH_MS,
  LARGE_VALUE_BYTES,
} from "../../core/base/limits.ts";
import type { ConflictPolicy } from "../../core/records/conflict.ts";
import type { Sibling } from "../../core/records/version.ts";
import type { Expiry, KeyInput, Options, PutInput } from "../../service/inputs.ts";
import type { Page } from "../../service/list.ts";
import { callerOf } from "../../service/operation.ts";
import type { Read } from "../../service/outcomes.ts";
import type { ReceivedValue, ValueIntake } from "../../service/value-intake.ts";
import { announcedBytes } from "../body/body-stream.ts";
import { feedBody } from "../body/feed-body.ts";
import { readValue } from "../body/value-body.ts";
import {
  clientTimeoutMs,
  type HeaderRecord,
  isGone,
  lengthOf,
  mayPredatePause,
  plainHeaders,
  remoteOf,
  segmentsResponse,
} from "../message/http-request.ts";
import { HttpProblem, unavailable } from "../message/problem.ts";
import { VALUE_CSP } from "../response/representation.ts";
import type { Call } from "./call.ts";
import { accepted } from "./errors.ts";
import { MultipartParser, type ValueForm } from "./multipart.ts";
import { checkKeyLength, checkSize, expiryOf } from "./rules.ts";

export const EXPIRY_OPTIONS = ["expiration", "expiration_ttl"];

/** Cloudflare's clients cannot merge siblings, so for them the last write wins. Null keeps the namespace's policy. */
function conflictOf({ deps, namespace }: Call): ConflictPolicy | null {
  const entry = deps.membership.layout()?.namespaceByName(namespace);
  return entry && deps.settings.get(entry.id).conflict === "siblings" ? "latest" : null;
}

/** `conflict` is lazy, because the service may first have to learn of the namespace. */
export class CallOptions implements Options {
  readonly #call: Call;
  readonly staleSeconds: number | null;

  constructor(call: Call, staleSeconds: number | null = null) {
    this.#call = call;
    this.staleSeconds = staleSeconds;
  }

  get conflict(): ConflictPolicy | null {
    return conflictOf(this.#call);
  }
}

export function keyInput(call: Call, staleSeconds: number | null = null): KeyInput {
  const { namespace, key, req } = call;
  const options = new CallOptions(call, staleSeconds);
  return {
    namespace,
    key,
    options,
    isGone: () => isGone(req),
    timeoutMs: () => clientTimeoutMs(req),
    remote: () => remoteOf(req),
    relayMs: () => req.relayMs,
    mayPredatePause: () => mayPredatePause(req),
  };
}

export async function readKey(call: Call, staleSeconds: number | null): Promise<Read> {
  return accepted(await call.deps.service.get(call.permit, keyInput(call, staleSeconds)));
}

const NOT_FOUND = new HttpProblem("not_found", "get: 'key not found'");

export function siblingOf({ found }: Read): Sibling {
  const [sibling] = found.chosen;
  if (sibling === undefined) throw NOT_FOUND;
  return sibling;
}

/** Ignores the stored content type: unstorage fails on any other than application/octet-stream. */
export async function valueResponse(
  call: Call,
  staleSeconds: number | null,
  headersOf: (sibling: Sibling) => HeaderRecord,
): Promise<Response> {
  const { deps, req } = call;
  const read = await readKey(call, staleSeconds);
  const sibling = siblingOf(read);
  const headers = Object.assign(plainHeaders(req, "application/octet-stream"), headersOf(sibling));
  headers["content-security-policy"] = VALUE_CSP;
  const source = deps.service.openValue(read, sibling);
  const value = { source, start: 0, end: sibling.valueBytes, isBase64: false };
  return await segmentsResponse(req, 200, headers, [value]);
}

function expiryAsked({ query, deps }: Call): Expiry | null {
  return expiryOf(query.get("expiration"), query.get("expiration_ttl"), deps.env.clock.wallMs());
}

/** Stores the body as it is, whatever its content type. */
export async function putBody(call: Call, metadata: string | null): Promise<void> {
  const { deps, req, permit } = call;
  const bytes = announcedBytes(req, Number.POSITIVE_INFINITY) ?? 0;
  const receive = (intake: ValueIntake): ReceivedValue | Promise<ReceivedValue> => {
    checkSize("Value", bytes, intake.bytesMax);
    return readValue(req, intake);
  };
  const fields = { metadata, expiry: expiryAsked(call), announcedBytes: bytes, receive };
  accepted(await deps.service.put(permit, { ...keyInput(call), ...fields }));
}

/** The metadata may follow the value, so the form is buffered. Only a caller that may write gets that far. */
export async function putForm(call: Call, boundary: string): Promise<void> {
  let form: ValueForm;
  const input: PutInput = {
    ...keyInput(call),
    expiry: expiryAsked(call),
    bufferBytes: lengthOf(call.req),
    buffer: async (bytesMax) => {
      const parser = new MultipartParser(boundary);
      await feedBody(
        call.req,
        callerOf(call),
        parser,
        bytesMax + CLOUDFLARE_FORM_EXTRA_BYTES,
        null,
      );
      form = parser.end();
      checkSize("Value", form.valueBytes, bytesMax);
    },
    get metadata() {
      return form.metadata;
    },
    get announcedBytes() {
      return form.valueBytes;
    },
    receive: (intake) => receiveForm(intake, form),
  };
  accepted(await call.deps.service.put(call.permit, input));
}

async function receiveForm(intake: ValueIntake, form: ValueForm): Promise<ReceivedValue> {
  if (form.valueBytes <= LARGE_VALUE_BYTES) return intake.whole(concatBytes(...form.value));
  intake.begin(null);
  for (const piece of form.value) await intake.add(piece);
  return await intake.end();
}

export async function deleteKey(call: Call): Promise<void> {
  accepted(await call.deps.service.delete(call.permit, keyInput(call)));
}

/** A page that is empty only at the end of the listing, because Cloudflare's SDK stops at an empty page. */
export async function listKeys(call: Call, limit: number): Promise<Page> {
  const { deps, req, permit, namespace, query } = call;
  const prefix = query.get("prefix") ?? "";
  checkKeyLength(prefix);
  const outcome = await deps.service.list(permit, {
    namespace,
    prefix,
    cursor: query.get("cursor") ?? null,
    limit,
    isGone: () => isGone(req),
    timeoutMs: () => clientTimeoutMs(req),
    get conflict() {
      return conflictOf(call);
    },
    wantsMore: (keys, cursor) => {
      const spentMs = deps.env.clock.monotonicMs() - req.startedMs;
      if (spentMs >= CLOUDFLARE_LIST_FILL_MS && keys > 0) return false;
      if (spentMs < CLOUDFLARE_LIST_SEARCH_MS && !isGone(req)) return true;
      throw unavailable(
        `The listing found only deleted keys in ${CLOUDFLARE_LIST_SEARCH_MS / 1000} s: use a longer prefix, or continue with cursor=${cursor}`,
      );
    },
  });
  return accepted(outcome);
}

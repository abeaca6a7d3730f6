/** Implements GyreClient.send for a request that the caller has made. */
import { checkHeaders, isObject, wrongType } from "../contract/checks.ts";
import type { HttpResponse } from "../contract/http.ts";
import { type Known, refuseUnknown } from "../contract/known-options.ts";
import { type Bytes, hasTag, ownBytes } from "../contract/wire.ts";
import { withInherited } from "../encoding/inherited.ts";
import type { Outgoing, Requester } from "../transport/request.ts";

const REQUEST_FIELDS: Known<Outgoing> = {
  method: true,
  target: true,
  headers: true,
  body: true,
  repeatable: true,
  timeoutMs: true,
  signal: true,
  fresh: true,
  streamed: true,
  accept: true,
  kind: false,
  subject: false,
  reads: false,
  partOf: false,
  urgent: false,
};

export async function sendRaw(requester: Requester, request: Outgoing): Promise<HttpResponse> {
  refuseUnknown("send", request, REQUEST_FIELDS);
  checkHeaders(request.headers);
  const { body } = request;
  if (!isObject(body) || isBlob(body)) return await requester.send(request);
  if (!(ArrayBuffer.isView(body) || hasTag(body, "ArrayBuffer")))
    throw wrongType("body", body, "text, bytes or a Blob. For JSON, pass JSON.stringify(body)");
  return await requester.send({ ...withInherited(request), body: ownBytes(body as Bytes) });
}

export function isBlob(value: unknown): value is Blob {
  return value instanceof Blob || hasTag(value, "Blob") || hasTag(value, "File");
}

/** The HTTP heads between peers. A proxy on the way must not read an accepted head differently, so llhttp judges them. */
import assert from "node:assert/strict";
import {
  HEAD_BYTES_MAX,
  parseHead,
  parseResponseHead,
  TLS_HEADER,
  UPGRADE_HEADERS,
} from "../../../../runtimes/peer-transport/peer-head.ts";
import { parseRequests, type WireRequest } from "../llhttp.ts";
import type { Bytes, Target } from "../target.ts";

const BODY_BYTES_MAX = 1_000;
const FIELDS = [
  "host: a:7071\r\ncontent-length: 45\r\ngyre-auth: r1.c2Vz.2.bWFj\r\n",
  `content-length: 0\r\ngyre-auth: u1.c2Vz.3\r\n${TLS_HEADER}${UPGRADE_HEADERS}`,
  "Via: 1.1 proxy\r\nConnection: close\r\nContent-Length: 7\r\nGyre-Auth: \r\n",
];
const WORDS = [
  ...[":", ",", "\r\n ", "close", "HTTP/1.0", "GET", TLS_HEADER],
  ...["\r\ntransfer-encoding: chunked", "\r\ncontent-length: 5", "\r\nconnection: te, close"],
];

const samplesOf = (...lines: string[]): Bytes[] =>
  lines.flatMap((line) => FIELDS.map((fields) => Buffer.from(`${line}\r\n${fields}\r\n`)));
const isDeliverable = (input: Bytes): boolean =>
  input.subarray(0, HEAD_BYTES_MAX + 4).includes("\r\n\r\n");
const headOf = (input: Bytes): string => input.toString("latin1", 0, input.indexOf("\r\n\r\n") + 2);

export const peerRequest: Target = {
  samples: samplesOf("POST /peer/v1/stream HTTP/1.1"),
  words: WORDS,
  isDeliverable,
  check: (input) => {
    const text = headOf(input);
    const head = parseHead(text, BODY_BYTES_MAX);
    if (typeof head === "number") return false;
    assert(text.startsWith(`POST ${head.path} HTTP/1.1\r\n`) && head.bodyBytes <= BODY_BYTES_MAX);
    const fields = checkFields(text, head);
    assert.deepEqual(head.keepsConnection, !lists(fields["connection"], "close"));
    assert(!head.knowsTls || lists(fields["gyre-tls"], "1"), "invented gyre-tls");
    assert(!head.asksUpgrade || lists(fields["upgrade"], "gyre-frames/1"), "invented an upgrade");
    return true;
  },
};

export const peerResponse: Target = {
  samples: samplesOf("HTTP/1.1 200 ", "HTTP/1.1 101", "HTTP/1.1 502 Bad Gateway"),
  words: WORDS,
  isDeliverable,
  check: (input) => {
    const text = headOf(input);
    const head = parseResponseHead(text);
    if (head === undefined || head.bodyBytes > BODY_BYTES_MAX) return false;
    assert.match(text, new RegExp(`^HTTP/1\\.1 ${head.status}(?: .*)?\r\n`));
    const fields = checkFields(text, head);
    const keeps = "content-length" in fields && !lists(fields["connection"], "close");
    assert.deepEqual(head.keepsConnection, keeps);
    assert(!head.offersTls || lists(fields["gyre-tls"], "1"), "invented gyre-tls");
    return true;
  },
};

/** Requests and responses have one grammar of fields, so llhttp reads both after a request line. */
function checkFields(
  text: string,
  { auth, bodyBytes }: { readonly auth: string; readonly bodyBytes: number },
): WireRequest["headers"] {
  const message = `POST / HTTP/1.1${text.slice(text.indexOf("\r\n"))}\r\n${"x".repeat(bodyBytes)}`;
  const [request] = parseRequests(Buffer.from(message, "latin1"));
  assert(request !== undefined, `llhttp reads no whole message: ${JSON.stringify(text)}`);
  assert.deepEqual(bodyBytes, Number(request.headers["content-length"] ?? 0));
  assert(auth === "" || request.headers["gyre-auth"]?.includes(auth), "invented gyre-auth");
  return request.headers;
}

function lists(value: string | undefined, token: string): boolean {
  return (value ?? "")
    .toLowerCase()
    .split(/[ \t]*,[ \t]*/)
    .includes(token);
}

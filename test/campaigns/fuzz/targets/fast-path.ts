/** A connection on the HTTP fast path. It must read what llhttp reads, and hand over every byte it leaves unanswered. */
import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import process from "node:process";
import { PlainConnection } from "../../../../runtimes/http-server/fast-path/plain-connection.ts";
import { PlainResponses } from "../../../../runtimes/http-server/fast-path/plain-response.ts";
import type { SeededRandom } from "../../../simulation/seeded-random.ts";
import { checkedFetch, resetWorld, URL_WORDS } from "../app.ts";
import { parseRequests } from "../llhttp.ts";
import { chunksOf, mutateBytes } from "../mutate.ts";
import type { Bytes, Target } from "../target.ts";

const FIELDS = [
  ...["Transfer-Encoding: chunked", "Content-Length: 5", "Content-Length: 0", "Host: b"],
  ...["Connection: close", "Expect: 100-continue", "Upgrade: h2c", "Origin: http://a"],
  ...["Range: bytes=1-3", 'If-Match: "a", W/"b"', "If-None-Match: *", "Gyre-Context: AQID"],
  ...["If-Modified-Since: Thu, 01 Jan 2026 00:00:00 GMT", "Gyre-Session: AQID"],
  ...["Authorization: Bearer a", "Idempotency-Key: a1", "Gyre-Write-Id: a.1.1767225600000"],
];
const SAMPLES = [
  ["GET /v1/kv/default/k?r=1&conflict=siblings", "Accept: text/*;q=0.5\r\n\r\n"],
  ["GET /v1/kv/default/k", "Range: bytes=2-5\r\nConnection: keep-alive\r\n\r\n"],
  ["PUT /v1/kv/default/a%2Fb?ttl=60", 'Gyre-Metadata: {"a":1}\r\nContent-Length: 5\r\n\r\nhello'],
  ["PUT /v1/kv/default/k?expires=1800000000", "Content-Type: a/b\r\nContent-Length: 0\r\n\r\n"],
  ["DELETE /v1/kv/default/k?w=2", "If-Match: *\r\n\r\n"],
  ["POST /v1/kv/atomic/n?add=1&max=20", "\r\n"],
].map(([line, rest]) => Buffer.from(`${line} HTTP/1.1\r\nHost: localhost\r\n${rest}`));
const responses = new PlainResponses(5_000);

class FakeSocket extends EventEmitter {
  readonly writable = true;
  readonly writableLength = 0;
  /** Bytes that arrived, and how many of them came before the last response. */
  received = 0;
  answered = 0;
  readonly write = () => (this.answered = this.received);
  readonly pause = () => this;
  readonly resume = () => this;
  readonly end = () => this;
}

export const fastPath: Target = {
  samples: SAMPLES,
  words: [...URL_WORDS, ": ", "\r\n\r\n", "\r\n ", "HTTP/1.0", "HEAD", "&stale=5", "&key=k"],
  mutateStructure: (random) => {
    const sample = random.pick(SAMPLES);
    const isPipelined = random.chance(0.1);
    const added = isPipelined ? random.pick(SAMPLES) : Buffer.from(`${random.pick(FIELDS)}\r\n`);
    const at = isPipelined ? sample.length : sample.indexOf("\n") + 1;
    const part = random.chance(0.1) ? added : mutateBytes(added, fastPath, random);
    return Buffer.concat([sample.subarray(0, at), part, sample.subarray(at)]);
  },
  check: async (input, random) => {
    resetWorld();
    const socket = new FakeSocket();
    const served: unknown[] = [];
    const handedOver: Buffer[] = [];
    let response: Promise<Response> | undefined;
    new PlainConnection(socket as unknown as Socket, {
      prefixes: ["/v1/kv/"],
      responses,
      longRequests: { freeBytes: 1 << 20 },
      firstRequestMs: 0,
      idleMs: 0,
      fetch: (request, info = {}) => {
        const { rawTarget: target, wireHeaders: headers, wireBody = [] } = info;
        const body = Buffer.from(wireBody).toString("latin1");
        served.push({ method: request.method, target, headers, body });
        response = checkedFetch(request, info);
        return response;
      },
      keep: () => undefined,
      handOver: () => socket.on("data", (bytes) => handedOver.push(bytes)),
    });
    for (const packet of packetsOf(input, random)) {
      socket.received += packet.length;
      socket.emit("data", Buffer.from(packet));
      if (random.chance(0.8)) await response;
    }
    await response;
    await new Promise((resolve) => process.nextTick(resolve));
    socket.emit("end");
    assert.deepEqual(Buffer.concat(handedOver), input.subarray(socket.answered));
    if (served.length === 0) return false;
    assert.deepEqual(served, parseRequests(input).slice(0, served.length));
    return true;
  },
};

/** Usually keeps a head in one packet, because the fast path gives up on a split one. */
function packetsOf(input: Bytes, random: SeededRandom): Uint8Array[] {
  if (random.chance(0.1)) return chunksOf(input, random);
  const headBytes = input.indexOf("\r\n\r\n") + 4;
  return [input.subarray(0, headBytes), ...chunksOf(input.subarray(headBytes), random)];
}

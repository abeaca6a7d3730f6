/** Responds to gets, puts and batches as a node does, with little work. Prints its port, and ends with its input. */
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";

const VALUE = "v".repeat(100);
const ETAG = '"0123456789abcdef0123456789abcdef"';
const CONTEXT = "A".repeat(60);
const HEADERS = {
  etag: ETAG,
  "gyre-context": CONTEXT,
  "gyre-acks": "2/3",
  "gyre-siblings": "1",
  "cache-control": "no-store",
  "x-content-type-options": "nosniff",
  "x-request-id": "3f0c9a1b2c-4x",
};
const PUT = { status: 204, etag: ETAG, context: CONTEXT };
const GET = { ...PUT, status: 200, value: btoa(VALUE), contentType: "text/plain", siblingCount: 1 };
/** The released client opens a connection for each call of a burst. */
const BACKLOG = 8_192;

const server = createServer((request, response) => {
  const chunks: Buffer[] = [];
  request.on("data", (chunk) => chunks.push(chunk));
  request.on("end", () => {
    if (request.method === "PUT") return void response.writeHead(204, HEADERS).end();
    const isGet = request.method === "GET";
    const body = isGet ? VALUE : resultsOf(Buffer.concat(chunks).toString());
    const type = isGet ? "text/plain" : "application/json";
    response.writeHead(200, { ...HEADERS, "content-type": type, "content-length": body.length });
    response.end(body);
  });
});

function resultsOf(batch: string): string {
  const { ops } = JSON.parse(batch) as { ops: { op: string }[] };
  return JSON.stringify({ results: ops.map(({ op }) => (op === "get" ? GET : PUT)) });
}

// A node closes no connection between two rounds either.
server.keepAliveTimeout = 0;
server.listen({ host: "127.0.0.1", port: 0, backlog: BACKLOG }, () =>
  console.log((server.address() as AddressInfo).port),
);
process.stdin.on("end", () => process.exit()).resume();

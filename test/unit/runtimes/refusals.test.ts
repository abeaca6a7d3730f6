/** Requests that node:http rejects itself never reach the application, but still get errors in its format. */
import { afterEach, expect, test } from "bun:test";
import type { Listener } from "../../../runtimes/http-server/listener.ts";
import { isBunServe, listenClient } from "../../support/client-listener.ts";
import { connectTo } from "../../support/https.ts";

const SHORT_BODY_MS = 50;
let listener: Listener | null = null;

afterEach(async () => {
  await listener?.close(50);
});

async function listen(): Promise<string> {
  const fetch = async (request: Request) => new Response(await request.text());
  const options = { host: "127.0.0.1", port: 0, fetch };
  listener = await listenClient(options, SHORT_BODY_MS);
  return listener.url;
}

/** All that comes until the server closes. */
function say(url: string, text: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connectTo(url);
    let received = "";
    socket.on("data", (chunk) => {
      received += chunk.toString("latin1");
    });
    socket.on("close", () => resolve(received));
    socket.on("error", reject);
    socket.write(text, "latin1");
  });
}

const REFUSED = [
  ["a short body that stops", 408, "request_timeout", "PUT /a", "host: x\r\ncontent-length: 9"],
  ["a length that is no number", 400, "bad_request", "PUT /a", "host: x\r\ncontent-length: abc"],
  ["no Host", 400, "bad_request", "GET /a", "accept: */*"],
  ["two Hosts", 400, "bad_request", "GET /a", "host: x\r\nhost: y"],
  ["a target without a slash", 400, "bad_request", "GET a", "host: x"],
  ["a URL with the name of a user", 400, "bad_request", "GET http://me@x/a", "host: x"],
  [
    "a body that is coded for its way",
    501,
    "unsupported_transfer_encoding",
    "PUT /a",
    "host: x\r\ntransfer-encoding: gzip, chunked",
  ],
  [
    "headers above 16 KiB",
    431,
    "headers_too_large",
    "GET /a",
    `host: x\r\nx: ${"y".repeat(17_000)}`,
  ],
  ["another Expect", 417, "expectation_failed", "GET /a", "host: x\r\nexpect: banana"],
] as const;

// Bun.serve refuses such requests by itself.
for (const [what, status, code, line, headers] of REFUSED) {
  test.skipIf(isBunServe)(`${what} is ${status} as problem+json, and the end`, async () => {
    const response = await say(await listen(), `${line} HTTP/1.1\r\n${headers}\r\n\r\n`);
    const [head = "", body = ""] = response.split("\r\n\r\n");
    expect(head.split("\r\n")[0]).toContain(`HTTP/1.1 ${status} `);
    expect(head.toLowerCase()).toContain("\r\ncontent-type: application/problem+json");
    expect(head.toLowerCase()).toContain("\r\nconnection: close");
    expect(head.toLowerCase()).toContain(`\r\ncontent-length: ${body.length}`);
    expect(JSON.parse(body)).toMatchObject({ status, code, type: `/docs#${code}` });
  });
}

import { afterEach, describe, expect, test } from "bun:test";
import { createServer, type RequestListener, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { fetchPatiently } from "../../../runtimes/cli/patient-fetch.ts";
import { GyreConnectionError } from "../../../src/client/contract/errors.ts";

let server: Server | undefined;

afterEach(() => {
  server?.closeAllConnections();
  server?.close();
});

async function serve(listener: RequestListener): Promise<string> {
  const made = createServer(listener);
  server = made;
  await new Promise<void>((resolve) => made.listen(0, "127.0.0.1", resolve));
  return `http://127.0.0.1:${(made.address() as AddressInfo).port}`;
}

describe("the patient fetch", () => {
  test("sends and returns the same as fetch", async () => {
    const url = await serve(async (request, response) => {
      const body = await new Response(request as unknown as ReadableStream).text();
      response.writeHead(201, { "x-request-id": "r1" });
      response.end(`${request.method} ${request.url} ${request.headers["x-a"]} ${body}`);
    });
    const headers = new Headers({ "x-a": "b" });
    const response = await fetchPatiently(`${url}/a?b`, { method: "POST", headers, body: "c" });
    expect([response.status, response.headers.get("x-request-id")]).toEqual([201, "r1"]);
    expect(await response.text()).toBe("POST /a?b b c");
    expect(await (await fetchPatiently(url, { method: "POST" })).text()).toBe("POST / undefined ");
  });

  test("ends when its signal does, with the signal's reason", async () => {
    const abort = new AbortController();
    const reason = new Error("enough");
    const url = await serve(() => abort.abort(reason));
    const error = await fetchPatiently(url, { signal: abort.signal }).catch((cause) => cause);
    expect(error).toBe(reason);
  });

  test("reports a refused connection so that the client knows that nothing was sent", async () => {
    const url = await serve(() => undefined);
    await new Promise((resolve) => server?.close(resolve));
    const cause = await fetchPatiently(url).catch((error) => error);
    expect(new GyreConnectionError(url, { cause }).maybeSent).toBe(false);
  });
});

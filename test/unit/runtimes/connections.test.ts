/** What happens to a connection whose request is rejected before it has fully arrived, on the current runtime. */
import { afterEach, describe, expect, test } from "bun:test";
import type { Socket } from "node:net";
import type { ClientFetch } from "../../../runtimes/http-server/listener.ts";
import { isBunServe, listenClient } from "../../support/client-listener.ts";
import { connectTo } from "../../support/https.ts";

const LONG_BYTES = 8 << 20;
const toEnd: (() => void | Promise<void>)[] = [];

afterEach(async () => {
  for (const end of toEnd.splice(0).reverse()) await end();
});

/** A raw connection to its own listener, which records everything that it receives. */
class Client {
  readonly #socket: Socket;
  readonly url: string;
  received = "";
  closed = false;
  #wake = (): void => undefined;

  constructor(url: string) {
    this.url = url;
    this.#socket = connectTo(url);
    toEnd.push(() => void this.#socket.destroy());
    this.#socket.on("error", () => undefined);
    this.#socket.on("data", (chunk: Buffer) => {
      this.received += chunk.toString("latin1");
      this.#wake();
    });
    this.#socket.on("close", () => {
      this.closed = true;
      this.#wake();
    });
  }

  /** Resolves when the kernel has all of it. Nothing is read meanwhile, as simple clients do. */
  async write(...pieces: (string | Uint8Array)[]): Promise<void> {
    this.#socket.pause();
    for (const piece of pieces) {
      await new Promise<void>((resolve) => this.#socket.write(piece, () => resolve()));
    }
    this.#socket.resume();
  }

  /** Waits until this many responses have started, not counting `100 Continue`, or the connection closes. */
  async responds(count: number): Promise<string[]> {
    const found = (): string[] =>
      [...this.received.matchAll(/HTTP\/1\.1 ([2-5]\d\d) /g)].map(([, status = ""]) => status);
    while (found().length < count && !this.closed) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    return found();
  }
}

async function serve(fetch: ClientFetch): Promise<Client> {
  const listener = await listenClient({
    host: "127.0.0.1",
    port: 0,
    fetch,
  });
  toEnd.push(() => listener.close(50));
  return new Client(listener.url);
}

/** Refuses PUTs to /no by their head, reads those to /much in part, and all others whole. */
const application: ClientFetch = async (request) => {
  const path = new URL(request.url).pathname;
  if (path === "/no") return new Response("refused", { status: 404 });
  if (path === "/much") {
    const reader = request.body?.getReader();
    await reader?.read();
    reader?.cancel("too large").catch(() => undefined);
    return new Response("refused", { status: 413 });
  }
  const { byteLength } = await request.arrayBuffer();
  return new Response(`<${byteLength}>`);
};

const put = (path: string, ...headers: string[]): string =>
  [`PUT ${path} HTTP/1.1`, "host: localhost", ...headers, "", ""].join("\r\n");
const GET = "GET /a HTTP/1.1\r\nhost: localhost\r\n\r\n";
const megabyte = new Uint8Array(1 << 20);
const long = Array.from({ length: LONG_BYTES >> 20 }, () => megabyte);
const chunks = [...long.flatMap((chunk) => ["100000\r\n", chunk, "\r\n"]), "0\r\n\r\n"];

describe("a long upload that is refused early", () => {
  // Regression: after the response the connection was neither drained nor closed, or was cut despite keep-alive.
  for (const [path, status] of [
    ["/no", "404"],
    ["/much", "413"],
  ] as const) {
    for (const [how, header, body] of [
      ["with a length", `content-length: ${LONG_BYTES}`, long],
      ["in chunks", "transfer-encoding: chunked", chunks],
    ] as const) {
      test(`${how} at ${path} gets its answer, and the connection works or says that it ends`, async () => {
        const client = await serve(application);
        await client.write(put(path, header), ...body);
        expect(await client.responds(1)).toEqual([status]);
        if (/connection: close/i.test(client.received)) {
          while (!client.closed) await client.responds(2);
          expect(client.received.endsWith("refused")).toBe(true);
        } else {
          await client.write(GET);
          expect(await client.responds(2)).toEqual([status, "200"]);
        }
      });
    }
  }

  test.skipIf(isBunServe)("is answered before it has come", async () => {
    const client = await serve(application);
    await client.write(put("/no", `content-length: ${LONG_BYTES}`));
    expect(await client.responds(1)).toEqual(["404"]);
    expect(client.received).toMatch(/connection: close/i);
  });

  test.skipIf(isBunServe)(
    "has no request done that follows on its connection and gets no answer",
    async () => {
      const done: string[] = [];
      const client = await serve((request, info) => {
        done.push(new URL(request.url).pathname);
        return application(request, info);
      });
      const bytes = 70_000;
      await client.write(put("/no", `content-length: ${bytes}`), "x".repeat(bytes) + GET);
      // Two if the whole body arrived before the response.
      const responses = await client.responds(2);
      await othersAreAnswered(client);
      expect(done.filter((path) => path !== "/other").length).toBe(responses.length);
    },
  );
});

/** Once these are answered, the server has read everything sent earlier. */
async function othersAreAnswered({ url }: Client): Promise<void> {
  for (let i = 0; i < 3; i++) {
    const other = new Client(url);
    await other.write(GET.replace("/a", "/other"));
    expect(await other.responds(1)).toEqual(["200"]);
  }
}

test("a short body that is refused leaves its connection as it is", async () => {
  const client = await serve(application);
  await client.write(put("/no", "content-length: 5"));
  await othersAreAnswered(client);
  // The adapter cuts a connection whose body is still missing half a second after the response.
  if (!isBunServe) expect(client.received).toBe("");
  await client.write("hello", GET);
  expect(await client.responds(2)).toEqual(["404", "200"]);
  expect(client.received).not.toMatch(/connection: close/i);
});

describe("a client that waits for 100 Continue", () => {
  test("gets it when the application reads the body", async () => {
    const client = await serve(application);
    await client.write(put("/a", "expect: 100-continue", "content-length: 5"));
    while (!client.received.includes("100 Continue"))
      await new Promise((wake) => setTimeout(wake, 1));
    await client.write("hello");
    expect(await client.responds(1)).toEqual(["200"]);
    expect(client.received).toContain("<5>");
    expect(client.received.split("100 Continue").length).toBe(2);
  });

  // Bun sends `100 Continue` before the listener sees the request, and recognizes only the lower-case form.
  test.skipIf(isBunServe)("may write it in any case", async () => {
    const client = await serve(application);
    await client.write(put("/a", "Expect: 100-Continue", "content-length: 5"));
    while (!client.received.includes("100 Continue"))
      await new Promise((wake) => setTimeout(wake, 1));
    await client.write("hello");
    expect(await client.responds(1)).toEqual(["200"]);
  });

  test.skipIf(isBunServe)("does not get it when its head is rejected", async () => {
    const client = await serve(application);
    await client.write(put("/no", "expect: 100-continue", "content-length: 5"));
    expect(await client.responds(1)).toEqual(["404"]);
    expect(client.received).not.toContain("100 Continue");
    // It may send the body or leave it out: nothing else can follow.
    expect(client.received).toMatch(/connection: close/i);
  });
});

test("an unknown expectation gets 417, and is not executed", async () => {
  let done = 0;
  const client = await serve(() => {
    done++;
    return new Response("done");
  });
  await client.write(put("/a", "expect: banana", "content-length: 5"));
  expect(await client.responds(1)).toEqual(["417"]);
  expect(client.received).toContain('"code":"expectation_failed"');
  expect(done).toBe(0);
});

describe("a body", () => {
  /** The bodies that the application received as complete, once the connection has closed. */
  async function taken(head: string, body: string): Promise<{ status: string; whole: string[] }> {
    const whole: string[] = [];
    const client = await serve(async (request) => {
      const text = await new Response(request.body).text();
      whole.push(text);
      return new Response(null, { status: 204 });
    });
    await client.write(put("/a", head, "connection: close") + body);
    const [status = ""] = await client.responds(1);
    return { status, whole };
  }

  test("with a transfer coding is never accepted", async () => {
    const { status, whole } = await taken(
      "transfer-encoding: gzip, chunked",
      "1\r\na\r\n0\r\n\r\n",
    );
    expect([status, whole]).toEqual([isBunServe ? "400" : "501", []]);
  });

  // Regression: Bun 1.4 ended the body before its trailer and then rejected that: 400, but stored.
  test("with a trailer is stored only if the response reports success", async () => {
    const { status, whole } = await taken(
      "transfer-encoding: chunked",
      "1\r\na\r\n0\r\nx: 1\r\n\r\n",
    );
    const rejectsTrailers = isBunServe && Bun.semver.satisfies(Bun.version, "<1.5.0");
    expect([status, whole]).toEqual(rejectsTrailers ? ["400", []] : ["204", ["a"]]);
  });

  test("with an announced trailer is stored, or refused on Bun", async () => {
    const head = "transfer-encoding: chunked\r\ntrailer: x";
    const { status, whole } = await taken(head, "1\r\na\r\n0\r\nx: 1\r\n\r\n");
    expect([status, whole]).toEqual(isBunServe ? ["501", []] : ["204", ["a"]]);
  });
});

// Clients with a proxy configured write it so (RFC 9112, section 3.2.2).
test("a target that is a whole URL names the host itself", async () => {
  const client = await serve(({ url }, { rawTarget }) => new Response(`<${url} ${rawTarget}>`));
  await client.write("GET http://other:81/a?b=/ HTTP/1.1\r\nhost: localhost\r\n\r\n");
  expect(await client.responds(1)).toEqual(["200"]);
  // Bun exposes only the path.
  const seen = isBunServe ? "<http://localhost/a?b=/ undefined>" : "://other:81/a?b=/ /a?b=/>";
  expect(client.received).toContain(seen);
});

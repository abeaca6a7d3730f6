import { describe, expect, test } from "bun:test";
import { encode } from "@msgpack/msgpack";
import {
  type CallerSession,
  makeHello,
  readHelloResponse,
} from "../../../../src/cluster/peers/auth/peer-sessions.ts";
import {
  PeerError,
  type WireFields,
  type WireValue,
} from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { decodeResponse, encodeRequest } from "../../../../src/cluster/peers/wire/peer-codec.ts";
import { BadMessageError } from "../../../../src/cluster/peers/wire/wire-read.ts";
import { parseClusterId } from "../../../../src/core/base/ids.ts";
import { MESSAGE_LIFE_MS } from "../../../../src/core/base/limits.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import type { PeerResponse } from "../../../../src/env/transport.ts";
import { type HandlersByName, MESSAGES } from "../../../support/peer-messages.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";
import { ALICE, BOB, CLUSTER, makeNode, type TestNode, TestWire } from "./peer-harness.ts";

const OTHER_CLUSTER = parseClusterId("e".repeat(32));

/** Bob with these handlers, and a session of Alice to send him bodies of any shape. */
async function server(
  handlers: HandlersByName,
  options: { readonly clusterId?: null } = {},
): Promise<{ bob: TestNode; post(body: Uint8Array): Promise<PeerResponse> }> {
  const clock = new VirtualClock();
  const wire = new TestWire();
  const bob = makeNode({ id: BOB, clock, wire, handlers, ...options });
  const alice = makeNode({ id: ALICE, clock, wire });
  const identity = {
    clock,
    crypto: alice.env.crypto,
    random: alice.env.random,
    keyring: alice.keyring,
    self: ALICE,
  };
  const hello = makeHello(identity, BOB);
  const response = await bob.handle({
    path: "/peer/v1/hello",
    auth: hello.auth,
    body: new Uint8Array(0),
  });
  const session = readHelloResponse(identity, hello, response) as CallerSession;
  return {
    bob,
    post: async (body) => {
      const request = session.sign(body, 0);
      const response = await bob.handle({ path: "/peer/v1/messages", auth: request.auth, body });
      // Whatever the body was: an answer to someone with the secret is authenticated.
      expect(session.verify(request, response)).toBe("response");
      return response;
    },
  };
}

function request(...messages: readonly (readonly [number, number, WireFields])[]): Uint8Array {
  return encodeRequest(CLUSTER, messages.flat());
}

/** The codes of the responses, or "ok". */
function codes(response: PeerResponse, messages: number): WireValue[] {
  const flat = decodeResponse(response.body, messages);
  return Array.from({ length: messages }, (_, i) =>
    flat[2 * i] === 0 ? "ok" : ((flat[2 * i + 1] as WireFields)[0] ?? null),
  );
}

describe("peer server", () => {
  test("responds to each message independently of the others", async () => {
    const { bob, post } = await server({
      write: () => [1],
      read: () => {
        throw new Error("a bug");
      },
      scan: () => Promise.reject(new TypeError("a later bug")),
      forward: () => {
        throw new PeerError("refused", "stale_layout", "newer", { detail: new Uint8Array([9]) });
      },
      probe: () => {
        throw new BadMessageError("Cannot read field key: want bytes");
      },
      gossip: async () => [2],
    });
    const response = await post(
      request(
        [1, 100, []],
        [2, 100, []],
        [4, 100, []],
        [3, 100, []],
        [17, 100, []],
        [16, 100, []],
        [99, 100, []],
        [1, 0, []],
      ),
    );
    expect(response.status).toBe(200);
    expect(codes(response, 8)).toEqual([
      "ok",
      "internal",
      "internal",
      "stale_layout",
      "bad_message",
      "ok",
      "unknown_kind",
      "expired",
    ]);
    const refused = decodeResponse(response.body, 8)[7] as WireFields;
    expect(refused[2]).toEqual(new Uint8Array([9]));
    expect(bob.logger.count("peer-handler-failed")).toBe(2);
  });

  test("gives handlers the sender, the remaining time and the expiry", async () => {
    const seen: unknown[] = [];
    const { post } = await server({
      write: (fields, context) => {
        seen.push(fields, context);
        return [];
      },
    });
    await post(request([1, 250, ["x"]]));
    expect(seen).toMatchObject([["x"], { from: ALICE, timeoutMs: 250, diesMs: MESSAGE_LIFE_MS }]);
  });

  test("a failed handler is an unknown outcome for its caller, a refusal is not", async () => {
    const clock = new VirtualClock();
    const wire = new TestWire();
    makeNode({
      id: BOB,
      clock,
      wire,
      handlers: {
        read: () => {
          throw new Error("a bug");
        },
        write: () => {
          throw new PeerError("refused", "disk_full", "no room", { detail: 5 });
        },
      },
    });
    const alice = makeNode({ id: ALICE, clock, wire });
    const outcome = async (kind: "read" | "write"): Promise<unknown> => {
      const sent = alice.client.send(BOB, MESSAGES[kind], [], { timeoutMs: 100, queue: "batch" });
      const error = await sent.catch((reason: unknown) => reason);
      return error instanceof PeerError ? [error.outcome, error.code, error.detail] : error;
    };
    expect(await outcome("read")).toEqual(["timeout", "internal", null]);
    expect(await outcome("write")).toEqual(["refused", "disk_full", 5]);
  });

  test("a full disk is a refusal where nothing can have been stored, and indeterminate where a part may be", async () => {
    const full = (): never => {
      throw new DiskFullError("/data/gyre.db: no room");
    };
    const kinds = ["write", "accept", "forward", "reapDo"] as const;
    const { bob, post } = await server(Object.fromEntries(kinds.map((kind) => [kind, full])));
    const messages = kinds.map((kind) => [MESSAGES[kind].id, 250, []] as const);
    const response = await post(request(...messages));
    expect(codes(response, 4)).toEqual(["disk_full", "disk_full", "internal", "internal"]);
    expect(bob.logger.count("peer-handler-failed")).toBe(0);
  });

  test("refuses a body that it cannot read with an authenticated 400 and one log line", async () => {
    let calls = 0;
    const { bob, post } = await server({
      write: () => {
        calls++;
        return [];
      },
    });
    for (const body of [
      new Uint8Array(0),
      new Uint8Array([0xc1]),
      new Uint8Array([0xdd, 0xff, 0xff, 0xff, 0xff]),
      encode([1, CLUSTER, 1]),
      encode({ version: 1 }),
      encode("x"),
    ]) {
      const response = await post(body);
      expect([response.status, codes(response, 1)]).toEqual([400, ["bad_message"]]);
    }
    const response = await post(encode([2, CLUSTER]));
    expect([response.status, codes(response, 1)]).toEqual([400, ["unsupported_version"]]);
    expect([calls, bob.logger.count("peer-message-unreadable")]).toEqual([0, 1]);
  });

  test("refuses another cluster's messages with 421, and logs it", async () => {
    let calls = 0;
    const write = (): WireFields => {
      calls++;
      return [];
    };
    const { bob, post } = await server({ write });
    const response = await post(encodeRequest(OTHER_CLUSTER, [1, 100, []]));
    expect([response.status, codes(response, 1), calls]).toEqual([421, ["wrong_cluster"], 0]);
    expect(bob.logger.count("peer-of-another-cluster")).toBe(1);
    // Before it has joined, a node belongs to none: it may ask, and be asked.
    await post(encodeRequest("", [1, 100, []]));
    const joining = await server({ write }, { clusterId: null });
    await joining.post(encodeRequest(OTHER_CLUSTER, [1, 100, []]));
    expect(calls).toBe(2);
  });

  test("a caller learns that its whole request was refused", async () => {
    const clock = new VirtualClock();
    const wire = new TestWire();
    makeNode({ id: BOB, clock, wire, handlers: { write: () => [] }, clusterId: OTHER_CLUSTER });
    const alice = makeNode({ id: ALICE, clock, wire });
    const responses = [1, 2].map(() =>
      alice.client
        .send(BOB, MESSAGES.write, [], { timeoutMs: 100, queue: "batch" })
        .catch((error: unknown) => (error instanceof PeerError ? error.code : error)),
    );
    expect(await Promise.all(responses)).toEqual(["wrong_cluster", "wrong_cluster"]);
  });

  test("responds to a request without messages", async () => {
    const { post } = await server({});
    expect((await post(request())).status).toBe(200);
  });

  test("refuses reads whose responses together exceed one body, but never an acknowledgement", async () => {
    const large = new Uint8Array(250 << 10);
    const { post } = await server({ read: () => [large], write: () => [1] });
    const reads = Array.from({ length: 400 }, () => [2, 100, []] as const);
    const response = await post(request(...reads, [1, 100, []]));
    expect(response.body.length).toBeLessThan(80 << 20);
    const heard = codes(response, 401);
    expect(heard.slice(0, 300)).toEqual(new Array(300).fill("ok"));
    expect(heard.slice(-2)).toEqual(["answer_too_large", "ok"]);
  });

  test("does not let large responses delay the others in their request", async () => {
    const sizes = [1, 3, 8, 1];
    const { post } = await server({
      read: ([at]) => [new Uint8Array((sizes[at as number] as number) << 20)],
      write: () => [1],
    });
    const response = await post(
      request([2, 100, [0]], [2, 100, [1]], [2, 100, [2]], [1, 100, []], [2, 100, [3]]),
    );
    expect(codes(response, 5)).toEqual(["ok", "answer_too_large", "answer_too_large", "ok", "ok"]);
    expect(codes(await post(request([2, 100, [2]])), 1)).toEqual(["ok"]);
  });

  test("an unencodable response gives the callers an unknown outcome instead of hanging", async () => {
    const { bob, post } = await server({
      write: () => [(() => 1) as unknown as WireValue],
      read: async () => [1],
    });
    const response = await post(request([1, 100, []], [2, 100, []]));
    expect(codes(response, 2)).toEqual(["internal", "internal"]);
    expect(bob.logger.count("peer-answer-unencodable")).toBe(1);
  });

  test("serves two paths, and reveals nothing without the secret", async () => {
    const { bob } = await server({});
    const empty = new Uint8Array(0);
    for (const [path, auth, body, status] of [
      ["/", "", empty, 404],
      ["/peer/v1/hello", "", empty, 401],
      ["/peer/v1/hello", "", new Uint8Array(1), 400],
      ["/peer/v1/hello", "h1.....", empty, 401],
      ["/peer/v1/messages", "", empty, 401],
      ["/peer/v1/messages", "q1.a.b.c.d.e.f.g.h", empty, 401],
      ["/peer/v1/messages", "\u00ff".repeat(5_000), empty, 401],
    ] as const) {
      const response = await bob.handle({ path, auth, body });
      expect([path, response.status, response.auth, response.body.length]).toEqual([
        path,
        status,
        "",
        0,
      ]);
    }
  });
});

describe("the head of a request whose body is on its way", () => {
  const HEAD = { path: "/peer/v1/messages", bodyBytes: 70_000 };

  async function pair() {
    const clock = new VirtualClock();
    const wire = new TestWire();
    const bob = makeNode({ id: BOB, clock, wire, handlers: { write: () => [] } });
    const alice = makeNode({ id: ALICE, clock, wire });
    const send = (value: WireValue) =>
      alice.client.send(BOB, MESSAGES.write, [value], { timeoutMs: 1_000, queue: "direct" });
    await send("first");
    return { bob, wire, send };
  }

  test("is refused on unknown paths, in a hello, and when it proves nothing", async () => {
    const { bob } = await pair();
    const statusOf = (path: string, auth: string) => bob.admit({ ...HEAD, path, auth })?.status;
    expect(statusOf("/v1/kv", "")).toBe(404);
    expect(statusOf("/peer/v1/hello", "h1.a")).toBe(400);
    expect(statusOf(HEAD.path, "")).toBe(401);
    expect(statusOf(HEAD.path, "q1.a.b.c.d.1.0.e.f")).toBe(401);
  });

  test("is let through once, when its MAC is right for this very length", async () => {
    const { bob, wire, send } = await pair();
    const seen: (number | null)[] = [];
    wire.wire = async (request, deliver) => {
      const { path, auth, body } = request;
      const judge = (bodyBytes: number) => {
        seen.push(bob.admit({ path, auth, bodyBytes })?.status ?? null);
      };
      judge(body.length + 1);
      judge(body.length);
      judge(body.length);
      const response = await deliver(request);
      judge(body.length);
      return response;
    };
    await send("x".repeat(HEAD.bodyBytes));
    expect(seen).toEqual([401, null, 401, 401]);
  });

  // The number had left the window, and the message was never executed.
  test("keeps its number for its own body, however many requests overtake that", async () => {
    const { bob, wire, send } = await pair();
    const arrived = Promise.withResolvers<void>();
    const statuses: (number | undefined)[] = [];
    wire.wire = async (request, deliver) => {
      const { path, auth, body } = request;
      if (body.length < HEAD.bodyBytes) return deliver(request);
      expect(bob.admit({ path, auth, bodyBytes: body.length })).toBeNull();
      await arrived.promise;
      statuses.push((await deliver({ path, auth, body: new Uint8Array(body.length) })).status);
      const response = await deliver(request);
      statuses.push(response.status, (await deliver(request)).status);
      return response;
    };
    const large = send("x".repeat(HEAD.bodyBytes));
    for (let i = 0; i < 1_100; i++) await send("small");
    arrived.resolve();
    expect(await large).toEqual([]);
    expect(statuses).toEqual([401, 200, 401]);
  });

  test("of an unknown session gets the signed response that asks for a new hello", async () => {
    const { bob, wire } = await pair();
    const { auth } = wire.batches[0] as { auth: string };
    const fields = auth.split(".");
    fields[4] = "A".repeat(22);
    const response = bob.admit({ ...HEAD, auth: fields.join(".") });
    expect([response?.status, response?.auth.startsWith(`x1.${BOB}.rehello.`)]).toEqual([
      401,
      true,
    ]);
  });
});

import { expect, test } from "bun:test";
import { Buffer } from "node:buffer";
import { EtcdConnection } from "../../../bench/etcd/connection.ts";
import { put, range, readTransaction, transaction } from "../../../bench/etcd/messages.ts";
import {
  END_STREAM,
  EtcdSession,
  FIRST_WINDOW,
  FRAME,
  FRAME_HEAD_BYTES,
  frame,
} from "../../../bench/etcd/session.ts";

const EMPTY = Buffer.alloc(0);
const IGNORED = { onEnd: () => undefined };

const hex = (text: string): Buffer<ArrayBuffer> => Buffer.from(text.replaceAll(" ", ""), "hex");
/** With gRPC's prefix. */
const message = (body: Buffer): Buffer => Buffer.from([0, 0, 0, 0, body.length, ...body]);

function opened(): EtcdSession {
  const session = new EtcdSession("host");
  session.takeOutput();
  return session;
}

/** The payloads of the frames of this type. */
function payloadsIn(output: Buffer, type: number): Buffer[] {
  const payloads: Buffer[] = [];
  for (let rest = output; rest.length > 0;) {
    const bytes = FRAME_HEAD_BYTES + rest.readUIntBE(0, 3);
    if (rest[3] === type) payloads.push(rest.subarray(FRAME_HEAD_BYTES, bytes));
    rest = rest.subarray(bytes);
  }
  return payloads;
}

const sentBytes = (session: EtcdSession): number =>
  Buffer.concat(payloadsIn(session.takeOutput(), FRAME.data)).length;

test("calls end in any order, and only one with a response succeeds", () => {
  const session = opened();
  const ended: string[] = [];
  for (const key of ["a", "b", "c"])
    session.open("/", { onEnd: (ok) => ended.push(`${key} ${ok}`) });
  const input = Buffer.concat([
    frame(FRAME.data, 0, 3, Buffer.alloc(5)),
    frame(FRAME.resetStream, 0, 5, Buffer.alloc(4)),
    frame(FRAME.headers, END_STREAM, 1, EMPTY),
    frame(FRAME.headers, END_STREAM, 3, EMPTY),
  ]);
  for (const byte of input) {
    const chunk = Buffer.from([byte]);
    session.receive(chunk);
    // A raw socket reuses its buffer.
    chunk.fill(0xff);
  }
  expect(ended).toEqual(["c false", "a false", "b true"]);
});

test("headers are spelled out once, and a new method moves the older ones down the table", () => {
  const session = opened();
  for (const path of ["/a", "/a", "/b", "/a", "/b"]) session.open(path, IGNORED);
  const [, second, , fourth, fifth] = payloadsIn(session.takeOutput(), FRAME.headers);
  expect([second, fourth, fifth]).toEqual(
    ["8386c1c0bfbe", "8386c2c1c0bf", "8386bec1c0bf"].map(hex),
  );
});

test("calls share the connection's window, and go on when it widens", () => {
  const session = opened();
  for (const key of ["a", "b"])
    session.send(session.open("/", IGNORED), put(key, "x".repeat(40_000)).fields, true);
  expect(sentBytes(session)).toBe(FIRST_WINDOW);
  session.receive(frame(FRAME.windowUpdate, 0, 0, hex("00000064")));
  expect(sentBytes(session)).toBe(100);
});

test("a call that is given up is reset, sends no more, and never ends", () => {
  const session = opened();
  const ended: boolean[] = [];
  const { fields } = put("a", "x".repeat(40_000));
  session.send(session.open("/", IGNORED), fields, true);
  const stream = session.open("/", { onEnd: (ok) => ended.push(ok) });
  session.send(stream, fields, true);
  session.cancel(stream);
  expect(payloadsIn(session.takeOutput(), FRAME.resetStream)).toEqual([hex("00000008")]);
  session.receive(frame(FRAME.windowUpdate, 0, 0, hex("00000064")));
  session.receive(frame(FRAME.headers, END_STREAM, stream, EMPTY));
  expect([sentBytes(session), ended]).toEqual([0, []]);
});

test("the session replies to a ping", () => {
  const session = opened();
  session.receive(frame(FRAME.ping, 0, 0, Buffer.from("12345678")));
  expect(session.takeOutput()).toEqual(frame(FRAME.ping, 1, 0, Buffer.from("12345678")));
});

test.each([
  ["a linearizable get", range("k"), "0a016b"],
  ["a serializable get", range("k", { isSerializable: true }), "0a016b 3801"],
  ["a list", range("k", { listMax: 200 }), "0a016b 12026bff 18c801 4001"],
  [
    "a checked put",
    transaction(
      [{ key: "k", target: "revision", relation: "equal", operand: 7 }],
      [put("k", "v")],
      [range("k")],
    ),
    "0a09 0800 1002 1a016b 3007  1208 1206 0a016b 120176  1a05 0a03 0a016b",
  ],
])("%s has the fields of rpc.proto", (_, { fields }, expected) => {
  expect(Buffer.concat(fields)).toEqual(hex(expected));
});

test("a transaction's response keeps the place of a missing key", () => {
  const response = hex("1001  1a02 0a00  1a0f 0a0d 120b 0a016b 18c801 2002 2a0176");
  expect(readTransaction(response)).toEqual({
    hasSucceeded: true,
    found: [undefined, { key: "k", value: "v", revision: 200, version: 2 }],
  });
});

function connected() {
  let events = { onData: (_chunk: Buffer): void => undefined, onLost: (): void => undefined };
  const connection = new EtcdConnection(1, (_, given) => {
    events = given;
    return { write: () => undefined, close: () => undefined };
  });
  return { connection, events };
}

test("watches share a stream, and each gets only its events, however frames divide them", async () => {
  const { connection, events } = connected();
  const seen: string[] = [];
  const watches = ["first", "second"].map((name) =>
    connection.watch("", (key) => seen.push(`${name} ${key}`)),
  );
  const responses = ["1801", "1001 1801", "1001 5a05 1203 0a0162", "5a05 1203 0a0161"];
  const data = Buffer.concat(responses.map((each) => message(hex(each))));
  for (const part of [data.subarray(0, 24), data.subarray(24)])
    events.onData(frame(FRAME.data, 0, 1, part));
  await Promise.all(watches);
  expect(seen).toEqual(["second b", "first a"]);
});

test("a lost connection fails its calls", async () => {
  const { connection, events } = connected();
  const asked = connection.ask(range("k"));
  events.onLost();
  expect([await asked, connection.isOpen]).toEqual([null, false]);
});

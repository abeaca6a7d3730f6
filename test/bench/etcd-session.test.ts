import { expect, test } from "bun:test";
import { Buffer } from "node:buffer";
import { EtcdSession } from "../../bench/etcd-session.ts";
import { END_STREAM, FIRST_WINDOW, FRAME, FRAME_HEAD_BYTES, frame } from "../support/wires.ts";

const EMPTY = Buffer.alloc(0);

function opened(...args: ConstructorParameters<typeof EtcdSession>): EtcdSession {
  const session = new EtcdSession(...args);
  session.takeOutput();
  return session;
}

/** The payloads of the DATA frames that the session wants to send, joined. */
function sentData(session: EtcdSession): Buffer {
  const payloads: Buffer[] = [];
  for (let rest = session.takeOutput(); rest.length > 0; ) {
    const bytes = FRAME_HEAD_BYTES + rest.readUIntBE(0, 3);
    if (rest[3] === FRAME.data) payloads.push(rest.subarray(FRAME_HEAD_BYTES, bytes));
    rest = rest.subarray(bytes);
  }
  return Buffer.concat(payloads);
}

test("calls end in any order, and only one with a response succeeds", () => {
  const session = opened("host", "GET", "linearizable");
  const ended: string[] = [];
  for (const key of ["a", "b", "c"]) session.call(key, "", (ok) => ended.push(`${key} ${ok}`));
  const input = Buffer.concat([
    frame(FRAME.data, 0, 3, Buffer.alloc(5)),
    frame(FRAME.resetStream, 0, 5, Buffer.alloc(4)),
    frame(FRAME.headers, END_STREAM, 1, EMPTY),
    frame(FRAME.headers, END_STREAM, 3, EMPTY),
  ]);
  for (const byte of input) session.receive(Buffer.from([byte]));
  expect(ended).toEqual(["c false", "a false", "b true"]);
});

test.each([
  ["linearizable", "00000000030a016b"],
  ["serializable", "00000000050a016b3801"],
] as const)("a %s get says so", (reads, message) => {
  const session = opened("host", "GET", reads);
  session.call("k", "", () => undefined);
  expect(sentData(session).toString("hex")).toBe(message);
});

test("calls share the connection's window, and go on when it widens", () => {
  const session = opened("host", "PUT", "linearizable");
  for (const key of ["a", "b"]) session.call(key, "x".repeat(40_000), () => undefined);
  expect(sentData(session).length).toBe(FIRST_WINDOW);
  session.receive(frame(FRAME.windowUpdate, 0, 0, Buffer.from([0, 0, 0, 100])));
  expect(sentData(session).length).toBe(100);
});

/** Runs on Node, Bun and Deno. test/e2e/node-dispatcher.test.ts has the cases that need a process of their own. */
import { afterEach, expect, test } from "bun:test";
import { sendByDispatcher } from "../../../src/client/transport/node-dispatcher.ts";
import { isRuntimeFetch } from "../../../src/client/transport/runtime-fetch.ts";

const own = globalThis.fetch;
const NEXT_MARK = Symbol.for("next-patch");

afterEach(() => {
  globalThis.fetch = own;
  Reflect.deleteProperty(globalThis, NEXT_MARK);
});

const disguised = Object.assign(
  function fetch(input: string, init?: RequestInit): Promise<Response> {
    return own(input, init);
  },
  own,
  { toString: () => own.toString() },
);

test.each<[string, unknown]>([
  ["replaced", () => Promise.resolve(new Response())],
  ["bound", own.bind(globalThis)],
  ["proxied", new Proxy(own, {})],
  ["wrapped under its own name and text", disguised],
  ["removed", undefined],
])("a fetch that is %s is not the runtime's, until it is restored", (_, other) => {
  expect(isRuntimeFetch()).toBe(true);
  Object.assign(globalThis, { fetch: other });
  expect(isRuntimeFetch()).toBe(false);
  globalThis.fetch = own;
  expect(isRuntimeFetch()).toBe(true);
});

test("in Next.js no fetch is the runtime's, and nothing is sent beneath it", () => {
  Reflect.set(globalThis, NEXT_MARK, true);
  const request = {
    method: "GET",
    target: "/k",
    repeatable: true,
    accept: [],
    kind: "get",
  } as const;
  const receiver = {
    awaitsConnection: false,
    onHeaders: () => 0,
    onResponse: () => 0,
    onError: () => 0,
  };
  expect(isRuntimeFetch()).toBe(false);
  expect(sendByDispatcher("http://127.0.0.1:26000", request, {}, receiver)).toBeUndefined();
});

import { expect, test } from "bun:test";
import { HandshakeWindow } from "../../../runtimes/peer-transport/handshake-window.ts";

function sizesAfter(handshakesMs: readonly number[]): number[] {
  const window = new HandshakeWindow();
  return handshakesMs.map((tookMs) => {
    window.noteHandshake(tookMs);
    return window.size;
  });
}

test("a slow handshake leaves room for one at a time, and prompt ones widen that to four", () => {
  expect(sizesAfter([10, 900, 900, 12, 15, 11, 10])).toEqual([4, 1, 1, 2, 3, 4, 4]);
});

test("a distant peer is not taken for a slow one", () => {
  expect(sizesAfter([600, 900, 700, 2_000])).toEqual([4, 4, 4, 1]);
});

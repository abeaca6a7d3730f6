import { describe, expect, test } from "bun:test";
import { PeerRejections } from "../../../../src/cluster/members/peer-rejections.ts";

const [A, B, C] = ["http://a:7071", "http://b:7071", "http://c:7071"];
const addresses = [A, B, C];

describe("a node that was rejected", () => {
  test("is unready if it is alone, even while other addresses are silent", () => {
    const rejections = new PeerRejections();
    expect(rejections.trouble({ addresses, isAlone: true })).toBeNull();
    rejections.rejected(B, "b is of another cluster");
    expect(rejections.trouble({ addresses, isAlone: true })).toBe("b is of another cluster");
  });

  test("is ready as one of several members if only one address was wrong", () => {
    const rejections = new PeerRejections();
    rejections.rejected(B, "wrong secret");
    expect(rejections.trouble({ addresses, isAlone: false })).toBeNull();
    for (const url of addresses) rejections.rejected(url, "wrong secret");
    expect(rejections.trouble({ addresses, isAlone: false })).toBe("wrong secret");
  });

  test("is always ready once a peer in its own cluster has responded", () => {
    const rejections = new PeerRejections();
    rejections.rejected(A, "wrong secret");
    rejections.accepted();
    for (const url of addresses) rejections.rejected(url, "wrong secret");
    for (const isAlone of [true, false]) {
      expect(rejections.trouble({ addresses, isAlone })).toBeNull();
    }
  });

  test("ignores a rejection from an address that it does not use", () => {
    const rejections = new PeerRejections();
    rejections.rejected("http://stranger:7071", "wrong secret");
    expect(rejections.trouble({ addresses, isAlone: true })).toBeNull();
  });
});

import { describe, expect, test } from "bun:test";
import {
  EVERYTHING,
  type Grant,
  hasRight,
  type KeyRight,
  mayEnter,
  mayList,
  mayUseKey,
  permitOf,
} from "../../../../src/core/access/permit.ts";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";

function grant(allow: readonly KeyRight[], namespace: string, prefix = ""): Grant {
  return { allow, namespace, prefix };
}

const SHOP = permitOf("a", [grant(["read", "list"], "shop", "user:1"), grant(["write"], "logs")]);

function list(start: string, end: string | null, permit = SHOP): boolean {
  return mayList(permit, "shop", utf8Encode(start), end === null ? null : utf8Encode(end));
}

describe("a permit", () => {
  test("allows what one of its grants allows, and never combines two grants", () => {
    expect(mayUseKey(SHOP, "read", "shop", "user:1/name")).toBe(true);
    expect(mayUseKey(SHOP, "write", "shop", "user:1/name")).toBe(false);
    expect(mayUseKey(SHOP, "read", "shop", "user:2")).toBe(false);
    expect(mayUseKey(SHOP, "write", "logs", "any")).toBe(true);
    expect(mayUseKey(SHOP, "read", "logs", "any")).toBe(false);
  });

  test("matches a prefix literally: user:1 covers user:10", () => {
    expect(mayUseKey(SHOP, "read", "shop", "user:10")).toBe(true);
  });

  test("compares prefixes as UTF-8 bytes: a combining accent makes a different key", () => {
    const permit = permitOf("a", [grant(["read"], "shop", "caf\u00e9")]);
    expect(mayUseKey(permit, "read", "shop", "caf\u00e9/1")).toBe(true);
    expect(mayUseKey(permit, "read", "shop", "cafe\u0301/1")).toBe(false);
  });

  test("allows a list only where the whole range lies in its prefix", () => {
    expect(list("user:1", "user:2")).toBe(true);
    expect(list("user:15", "user:16")).toBe(true);
    expect(list("user:1", "user:2\0")).toBe(false);
    expect(list("user:0", "user:2")).toBe(false);
    expect(list("user:1", null)).toBe(false);
    expect(list("", null, permitOf("a", [grant(["list"], "*")]))).toBe(true);
  });

  test("applies to all namespaces with *, and otherwise to the named one", () => {
    const everywhere = permitOf("a", [grant(["read"], "*")]);
    expect(mayEnter(everywhere, "any")).toBe(true);
    expect(mayEnter(everywhere, "any", ["write"])).toBe(false);
    expect(mayEnter(SHOP, "shop")).toBe(true);
    expect(mayEnter(SHOP, "shop2")).toBe(false);
  });

  test("allows everything with admin, and no key with metrics", () => {
    const admin = permitOf("a", [{ allow: ["admin"], namespace: null, prefix: "" }]);
    const metrics = permitOf("a", [{ allow: ["metrics"], namespace: null, prefix: "" }]);
    for (const permit of [admin, EVERYTHING]) {
      expect(hasRight(permit, "metrics") && mayUseKey(permit, "write", "any", "k")).toBe(true);
    }
    expect(hasRight(metrics, "metrics")).toBe(true);
    expect(hasRight(metrics, "admin")).toBe(false);
    expect(mayUseKey(metrics, "read", "any", "k")).toBe(false);
    expect(mayEnter(metrics, "any")).toBe(false);
  });
});

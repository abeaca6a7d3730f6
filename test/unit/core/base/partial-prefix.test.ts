import { expect, test } from "bun:test";
import { isPartialPrefix } from "../../../../src/core/base/partial-prefix.ts";

test.each(["user:4", "app", "josé", "jose\u0301", "用户", "user:٤", "रामा", "می\u200c", "a:𝟜"])(
  "%j is a partial prefix",
  (prefix) => {
    expect(isPartialPrefix(prefix)).toBe(true);
  },
);

test.each(["", "user:4:", "a/", "a-", "a_", "a ", "a\0", "a\n", "用户：", "a❤\ufe0f"])(
  "%j is no partial prefix",
  (prefix) => {
    expect(isPartialPrefix(prefix)).toBe(false);
  },
);

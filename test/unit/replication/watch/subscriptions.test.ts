import { expect, test } from "bun:test";
import { utf8Decode } from "../../../../src/core/base/bytes.ts";
import { parseNamespaceId } from "../../../../src/core/base/ids.ts";
import { Subscriptions } from "../../../../src/replication/watch/subscriptions.ts";

const NAMESPACE = parseNamespaceId(1);

// The newcomer used to join polls that did not cover its key, and lost the changes during them.
test("a key that only newly widened ranges include is not served by earlier polls", () => {
  const subscriptions = new Subscriptions<string>(2);
  const add = (text: string) => subscriptions.add(NAMESPACE, { text, isPrefix: false }, text);
  const starts = () => subscriptions.ranges().map(({ start }) => utf8Decode(start));
  for (const key of ["a", "b", "d", "e"]) add(key);
  expect(starts()).toEqual(["a", "d"]);
  const polled = subscriptions.version;
  subscriptions.remove(NAMESPACE, { text: "a", isPrefix: false }, "a");
  expect(starts()).toEqual(["b", "e"]);
  expect(add("c").sinceVersion).toBeGreaterThan(polled);
});

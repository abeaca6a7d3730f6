import { expect, test } from "bun:test";
import { createClient } from "../../../src/client/client.ts";
import { refusal } from "../../support/client-net.ts";
import { reasonOf } from "../../support/client-world.ts";

test.each<[string | string[], string[]]>([
  ["https://a,https://b", ["https://a", "https://b"]],
  [" http://a:1/ , HTTP://b:2/gyre\n", ["http://a:1", "http://b:2/gyre"]],
  [
    ["https://a,https://b", "https://c"],
    ["https://a", "https://b", "https://c"],
  ],
  ["https://a/x,y", ["https://a/x,y"]],
])("the endpoints %j are tried in order", async (endpoints, wanted) => {
  const tried = new Set<string>();
  const fetch = (url: string): Promise<Response> => {
    if (url.includes("/v1/kv")) tried.add(url.split("/v1/kv")[0] as string);
    return refusal(503, "not_ready")();
  };
  const world = { fetch, sleep: () => Promise.resolve() };
  await reasonOf(createClient({ endpoints, world }).get("k"));
  expect([...tried]).toEqual(wanted);
});

test.each([
  "https://a,",
  "https://a/,",
  ",https://a",
  "https://a,,https://b",
  "https://a,b",
  "https://a,ftp://b",
])("the list %j is refused", (endpoints) =>
  expect(() => createClient({ endpoints })).toThrow(TypeError),
);

import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { acksText, relative } from "../../../../src/dashboard/app/model/format.ts";
import { formatJson, jsonError } from "../../../../src/dashboard/app/model/json.ts";
import { rebalanceTexts } from "../../../../src/dashboard/app/model/rebalance-texts.ts";
import { DELIMITERS, hashOf, parseRoute } from "../../../../src/dashboard/app/model/route.ts";
import type { Api } from "../../../../src/http/openapi/api.ts";
import { SETTLED } from "../../../support/fake-ring.ts";

test("times are relative", () => {
  expect([0, 45, 720, 7200, -259_200].map((seconds) => relative(seconds, 0))).toEqual([
    "now",
    "in 45 s",
    "in 12 min",
    "in 2 h",
    "3 days ago",
  ]);
});

test("fallbacks are named beside the owners", () => {
  expect(acksText("primary=1 fallback=1 of=3")).toBe("1 of 3 owners and 1 fallback");
});

test("every key has an address that leads back to it", async () => {
  const text = fc.string({ unit: fc.constantFrom(..."/:.?#&=+%2F \n\0\ufeff😀"), minLength: 1 });
  await fc.assert(
    fc.property(text, text, fc.constantFrom(...DELIMITERS.slice(1)), (key, prefix, split) => {
      const route = { view: "data", namespace: "default", key, prefix, split } as const;
      expect(parseRoute(new URL(hashOf(route), "http://node.test").hash)).toEqual(route);
    }),
  );
});

describe("JSON", () => {
  test("is laid out as JSON.stringify does", async () => {
    await fc.assert(
      fc.property(fc.jsonValue({ maxDepth: 5 }), (value) => {
        expect(formatJson(JSON.stringify(value, null, "\t"))).toBe(JSON.stringify(value, null, 2));
      }),
    );
  });

  test("keeps numbers, escapes, order and duplicates", () => {
    const text = '{"2":1e400,"1":"\\u00fc","2":[106242075399214372653,1.0,-0]}';
    expect(jsonError(text)).toBeNull();
    expect(formatJson(text).replace(/\s/g, "")).toBe(text);
  });

  test("grows linearly with its depth", () => {
    expect(formatJson("[".repeat(5000) + "]".repeat(5000)).length).toBeLessThan(1e6);
  });
});

describe("a rebalance", () => {
  const changeTexts = (view: object) => rebalanceTexts(view as Api<"Change">);
  const [a, b] = SETTLED.members;
  const copying = {
    ...SETTLED,
    state: "copying",
    unitsAtFirst: 40,
    unitsLeft: 20,
    unitsInWave: 10,
    bytesLeft: 5000,
    progress: 0.6,
    waits: { why: "copying", for: [b?.id] },
    members: [a, { ...b, role: "joins", unitsToCopy: 10, unitsCopied: 4, bytesPerSecond: 100 }],
  };

  test("shows the joining node, the progress, and the node it waits for", () => {
    expect(changeTexts(copying)).toEqual([
      "00000000 joins",
      "60 %; 20 shards (about 4.9 KiB) to go; 100 B/s; waiting for 00000000 to copy its new shards",
    ]);
    const away = { ...copying, waits: { why: "away", for: [b?.id] } };
    expect(changeTexts(away)[1]).toMatch(/waiting for 00000000, which is down$/);
    const paused = { ...copying, state: "paused", waits: { why: "paused", for: [] } };
    expect(changeTexts(paused)[1]).toMatch(/stopped by an operator$/);
  });

  test("shows the handoff, and how long it has been blocked", () => {
    const stalled = {
      unitsLeft: 0,
      rowsToHandOff: 7,
      stalls: [{}],
      stalledMs: 12_000,
      members: [],
    };
    expect(changeTexts({ ...copying, ...stalled })[1]).toBe(
      "60 %; 7 rows to hand off; blocked for 12 s",
    );
  });

  test("names nodes that wait to join", () => {
    const newcomers = [{ id: b?.id, url: "", takenInMs: 1500, reason: "" }];
    expect(changeTexts({ ...SETTLED, newcomers })).toEqual(["00000000 joins in 2 s", ""]);
  });
});

import { describe, expect, test } from "bun:test";
import { encode } from "@msgpack/msgpack";
import type { WireValue } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import {
  type NamespaceSettings,
  NO_LIMITS,
} from "../../../../src/cluster/settings/namespace-settings.ts";
import { BASIC_NAMES, SETTING_NAMES } from "../../../../src/cluster/settings/settings-change.ts";
import {
  decodeRow,
  encodeRow,
  laterSettings,
  limitsOf,
  mergeRows,
  type SettingsRow,
  stampSettings,
  unsetRow,
} from "../../../../src/cluster/settings/settings-row.ts";
import type { NamespaceId } from "../../../../src/core/base/ids.ts";
import { seededRandom } from "../../../support/cluster-world.ts";

const DEFAULTS: NamespaceSettings = {
  conflict: "majority",
  consistency: "quorum",
  defaultTtlSeconds: 0,
  valueBytesMax: 1000,
  maxAgeSeconds: null,
  strict: false,
  ...NO_LIMITS,
};
const UNSET = unsetRow(7 as NamespaceId, DEFAULTS);

/** Few stamps and values, so that many are equal. */
function someRow(below: (limit: number) => number): SettingsRow {
  let row = UNSET;
  for (const name of SETTING_NAMES) {
    const settings: NamespaceSettings = {
      conflict: below(2) === 0 ? "latest" : "siblings",
      consistency: below(2) === 0 ? "one" : "all",
      defaultTtlSeconds: below(3),
      valueBytesMax: 1 + below(2),
      maxAgeSeconds: below(2) === 0 ? null : below(2),
      strict: below(2) === 0,
      bytesMax: below(2) === 0 ? null : 1 + below(2),
      requestsPerSecondPerNode: below(2) === 0 ? null : 1 + below(2),
      protected: below(2) === 0,
      auditWrites: below(2) === 0,
    };
    const stamped = stampSettings(UNSET, settings, [name], 1 + below(3));
    row = mergeRows(row, stamped);
  }
  return row;
}

describe("settings rows", () => {
  test("merge to the same whatever the order, and however often", () => {
    const { below } = seededRandom(5);
    for (let i = 0; i < 2_000; i++) {
      const [a, b, c] = [someRow(below), someRow(below), someRow(below)];
      const ab = mergeRows(a, b);
      expect(mergeRows(b, a)).toEqual(ab);
      expect(mergeRows(ab, b)).toEqual(ab);
      expect(mergeRows(ab, c)).toEqual(mergeRows(a, mergeRows(b, c)));
      expect(laterSettings(a, ab)).toEqual([]);
    }
  });

  test("stamp a change above all that the row has, whatever the clock says", () => {
    const ahead = stampSettings(UNSET, { ...DEFAULTS, strict: true }, ["strict"], 5_000);
    const next = stampSettings(ahead, { ...DEFAULTS, conflict: "latest" }, ["conflict"], 10);
    expect(next.stamps).toMatchObject({ strict: 5_000, conflict: 5_001, consistency: 0 });
    expect(next.settings).toEqual({ ...DEFAULTS, strict: true, conflict: "latest" });
  });

  test("have the bytes of docs/internals/protocol/membership-messages.md", () => {
    const settings: NamespaceSettings = { ...DEFAULTS, defaultTtlSeconds: 60, strict: true };
    const row = stampSettings(UNSET, settings, ["defaultTtlSeconds", "strict"], 5);
    const hex = [...encode(encodeRow(row))].map((byte) => byte.toString(16).padStart(2, "0"));
    expect(hex.join("")).toBe("9902079600000500000500023ccd03e8c0c3");
    expect(decodeRow(encodeRow(row))).toEqual(row);
  });

  test("of format 1, with one stamp for all, are read", () => {
    const old: WireValue = [7, 123, "a".repeat(32), 1, 4, 1.5, 1000, 30, true];
    const row = decodeRow(old);
    expect(row.namespace).toBe(7 as NamespaceId);
    expect(BASIC_NAMES.map((name) => row.stamps[name])).toEqual(BASIC_NAMES.map(() => 123));
    expect(limitsOf(row)).toEqual([]);
    expect(row.settings).toEqual({
      conflict: "latest",
      consistency: "all",
      defaultTtlSeconds: 1.5,
      valueBytesMax: 1000,
      maxAgeSeconds: 30,
      ...NO_LIMITS,
      strict: true,
    });
  });

  test("of a later format are refused", () => {
    const [, ...fields] = encodeRow(UNSET);
    expect(() => decodeRow([3, ...fields])).toThrow("settings.format");
  });
});

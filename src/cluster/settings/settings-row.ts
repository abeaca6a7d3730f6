/** One namespace's settings with a timestamp for each: how rows merge, and their encoding on disk and wire. */

import { type NamespaceId, parseNamespaceId } from "../../core/base/ids.ts";
import { VALUE_BYTES_MAX } from "../../core/base/limits.ts";
import { CONSISTENCY_LEVELS } from "../../core/layout/consistency.ts";
import { CONFLICT_POLICIES } from "../../core/records/conflict.ts";
import type { WireFields, WireValue } from "../peers/wire/peer-channel.ts";
import { asFields, readArray, readBoolean, readInt, readNumber } from "../peers/wire/wire-read.ts";
import { boolean, count, int, list, nodeId, nullable, struct } from "../peers/wire/wire-struct.ts";
import {
  LIMIT_NAMES,
  type NamespaceLimits,
  type NamespaceSettings,
  NO_LIMITS,
} from "./namespace-settings.ts";
import { BASIC_NAMES, SETTING_NAMES, type SettingName } from "./settings-change.ts";

export interface SettingsRow {
  readonly namespace: NamespaceId;
  readonly settings: NamespaceSettings;
  /**
   * When each setting was set, in microseconds since 1970; 0 if never. A node stamps a change above all stamps in its
   * row, even if its clock is behind.
   */
  readonly stamps: Readonly<Record<SettingName, number>>;
}

/** The first field of a row. Format 1 began with the namespace instead, and had one stamp and its node per row. */
const FORMAT = 2;
const SECONDS_MAX = 2 ** 40;

/** The settings that are later in `a` than in `b`. On equal stamps the greater text wins, so all nodes agree. */
export function laterSettings(a: SettingsRow, b: SettingsRow): readonly SettingName[] {
  return SETTING_NAMES.filter((name) => {
    if (a.stamps[name] !== b.stamps[name]) return a.stamps[name] > b.stamps[name];
    return String(a.settings[name]) > String(b.settings[name]);
  });
}

/** Takes the later value of each setting. Commutative and idempotent. */
export function mergeRows(a: SettingsRow, b: SettingsRow): SettingsRow {
  return withSettings(a, b, laterSettings(b, a));
}

/**
 * `row` with the named settings taken from `settings`, stamped above all stamps that it has. A limit that was never set
 * is not stamped for its default, so that a namespace without limits stores and sends none.
 */
export function stampSettings(
  row: SettingsRow,
  settings: NamespaceSettings,
  names: readonly SettingName[],
  nowMicros: number,
): SettingsRow {
  const stamp = Math.max(nowMicros, Math.max(...Object.values(row.stamps)) + 1);
  const isUnset = (name: SettingName): boolean =>
    name in NO_LIMITS && row.stamps[name] === 0 && settings[name] === row.settings[name];
  const stamped = names.filter((name) => !isUnset(name));
  return withSettings(
    row,
    { ...row, settings, stamps: stampsOf(SETTING_NAMES, () => stamp) },
    stamped,
  );
}

/** The row of a namespace with no settings set. Any change is later. */
export function unsetRow(namespace: NamespaceId, settings: NamespaceSettings): SettingsRow {
  return { namespace, settings, stamps: stampsOf([], () => 0) };
}

function withSettings(
  row: SettingsRow,
  from: SettingsRow,
  names: readonly SettingName[],
): SettingsRow {
  let { settings, stamps } = row;
  for (const name of names) {
    settings = { ...settings, [name]: from.settings[name] };
    stamps = { ...stamps, [name]: from.stamps[name] };
  }
  return { namespace: row.namespace, settings, stamps };
}

/** The settings that are not named were never set. */
function stampsOf(
  names: readonly SettingName[],
  stampAt: (index: number) => number,
): SettingsRow["stamps"] {
  const stamps = SETTING_NAMES.map((name) => {
    const index = names.indexOf(name);
    return [name, index === -1 ? 0 : stampAt(index)];
  });
  return Object.fromEntries(stamps);
}

/** The limits of a row. They travel and are stored beside it. */
export interface LimitsRow {
  readonly namespace: number;
  readonly stamps: readonly number[];
  readonly limits: NamespaceLimits;
}

export const limitsRow = struct<LimitsRow>({
  namespace: count,
  stamps: list(int(0, Number.MAX_SAFE_INTEGER - 1), LIMIT_NAMES.length),
  limits: struct<NamespaceLimits>({
    bytesMax: nullable(int(1)),
    requestsPerSecondPerNode: nullable(int(1)),
    protected: boolean,
    auditWrites: boolean,
  }),
});

/** Empty if none was ever set. */
export function limitsOf({ namespace, settings, stamps }: SettingsRow): readonly LimitsRow[] {
  const own = LIMIT_NAMES.map((name) => stamps[name]);
  return own.some((stamp) => stamp > 0) ? [{ namespace, stamps: own, limits: settings }] : [];
}

export function withLimits(row: SettingsRow, given: LimitsRow | undefined): SettingsRow {
  if (given === undefined) return row;
  const stamps = stampsOf(LIMIT_NAMES, (index) => given.stamps[index] ?? 0);
  const settings = { ...row.settings, ...given.limits };
  return withSettings(row, { ...row, settings, stamps }, LIMIT_NAMES);
}

/** Without the limits: see LimitsRow. */
export function encodeRow({ namespace, settings, stamps }: SettingsRow): WireFields {
  return [
    FORMAT,
    namespace,
    BASIC_NAMES.map((name) => stamps[name]),
    CONFLICT_POLICIES.indexOf(settings.conflict),
    CONSISTENCY_LEVELS.indexOf(settings.consistency),
    settings.defaultTtlSeconds,
    settings.valueBytesMax,
    settings.maxAgeSeconds,
    settings.strict,
  ];
}

/** Reads both formats. @throws BadMessageError */
export function decodeRow(value: WireValue | undefined): SettingsRow {
  const fields = asFields(value, "settings", 9);
  const conflict = readInt(fields, 3, "settings.conflict", 0, CONFLICT_POLICIES.length - 1);
  const consistency = readInt(fields, 4, "settings.consistency", 0, CONSISTENCY_LEVELS.length - 1);
  return {
    ...decodeStamps(fields),
    settings: {
      conflict: CONFLICT_POLICIES[conflict] ?? "majority",
      consistency: CONSISTENCY_LEVELS[consistency] ?? "quorum",
      defaultTtlSeconds: readNumber(fields, 5, "settings.defaultTtl", 0, SECONDS_MAX),
      valueBytesMax: readInt(fields, 6, "settings.valueBytesMax", 0, VALUE_BYTES_MAX),
      maxAgeSeconds:
        fields[7] === null ? null : readInt(fields, 7, "settings.maxAge", 0, SECONDS_MAX),
      strict: readBoolean(fields, 8, "settings.strict"),
      ...NO_LIMITS,
    },
  };
}

function decodeStamps(fields: WireFields): Pick<SettingsRow, "namespace" | "stamps"> {
  // The third field is the id of a node in format 1, and the list of stamps in format 2.
  if (typeof fields[2] === "string") {
    nodeId.read(fields, 2, "settings.node");
    return {
      namespace: readNamespace(fields, 0),
      stamps: stampsOf(BASIC_NAMES, () => readStamp(fields, 1)),
    };
  }
  readInt(fields, 0, "settings.format", FORMAT, FORMAT);
  const stamps = readArray(fields, 2, "settings.stamps", BASIC_NAMES.length);
  return {
    namespace: readNamespace(fields, 1),
    stamps: stampsOf(BASIC_NAMES, (index) => readStamp(stamps, index)),
  };
}

function readNamespace(fields: WireFields, index: number): NamespaceId {
  return parseNamespaceId(readInt(fields, index, "settings.namespace", 1, 0xffff_ffff));
}

function readStamp(fields: WireFields, index: number): number {
  return readInt(fields, index, "settings.stamp", 0, Number.MAX_SAFE_INTEGER - 1);
}

import { expect, test } from "bun:test";
import { contradiction, settingsInEffect } from "../../../../src/cluster/settings/kind-settings.ts";
import { DEFAULT_NAMESPACE_SETTINGS_WITHOUT_LIMITS } from "../../../../src/cluster/settings/namespace-settings.ts";
import { VALUE_BYTES_MAX } from "../../../../src/core/base/limits.ts";

const DEFAULTS = { ...DEFAULT_NAMESPACE_SETTINGS_WITHOUT_LIMITS, valueBytesMax: VALUE_BYTES_MAX };
const ATOMIC = { kind: "atomic" } as const;
const COUNTERS = { kind: "counters", windowSeconds: 60 } as const;

test.each([
  [ATOMIC, { consistency: "one" }],
  [ATOMIC, { conflict: "siblings" }],
  [ATOMIC, { strict: false }],
  [ATOMIC, { valueBytesMax: 65_537 }],
  [COUNTERS, { conflict: "latest" }],
  [COUNTERS, { defaultTtlSeconds: 5 }],
] as const)("%j contradicts %j, which a plain namespace takes", (kind, settings) => {
  expect(contradiction(kind, settings)).toContain(`Cannot set ${Object.keys(settings)[0]} to`);
  expect(contradiction({}, settings)).toBeNull();
});

test("the settings in effect never contradict the kind, so a restore can send them back", () => {
  for (const kind of [{}, ATOMIC, COUNTERS]) {
    expect(contradiction(kind, settingsInEffect(kind, DEFAULTS))).toBeNull();
  }
});

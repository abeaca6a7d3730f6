/** The settings that the kind of a namespace decides. */
import { ATOMIC_VALUE_BYTES_MAX } from "../../core/base/limits.ts";
import type { NamespaceKind } from "../../core/layout/namespace-kind.ts";
import type { NamespaceSettings } from "./namespace-settings.ts";

type Fixed = {
  readonly [Name in keyof NamespaceSettings]?: readonly [NamespaceSettings[Name], why: string];
};

const FIXED: Readonly<Record<"atomic" | "counters", Fixed>> = {
  atomic: {
    conflict: ["majority", "an atomic key never has concurrent values"],
    consistency: ["quorum", "a majority of the replicas decides each operation"],
    strict: [true, "fallbacks never count for an atomic key"],
  },
  counters: {
    conflict: ["majority", "concurrent adds are summed"],
    defaultTtlSeconds: [0, "a counter expires with its window"],
  },
};

/** Says which of the given settings contradicts the kind, or returns null. */
export function contradiction(
  { kind }: NamespaceKind,
  given: Partial<NamespaceSettings>,
): string | null {
  if (kind === undefined) return null;
  const cannot = (name: string, value: unknown): string =>
    `Cannot set ${name} to ${JSON.stringify(value)} in a namespace of the kind "${kind}"`;
  for (const [name, [fixed, why]] of Object.entries(FIXED[kind])) {
    const value = given[name as keyof NamespaceSettings];
    if (value !== undefined && value !== fixed) return `${cannot(name, value)}: ${why}`;
  }
  const { valueBytesMax = 0 } = given;
  if (kind !== "atomic" || valueBytesMax <= ATOMIC_VALUE_BYTES_MAX) return null;
  return `${cannot("valueBytesMax", valueBytesMax)}: its values have at most ${ATOMIC_VALUE_BYTES_MAX} bytes`;
}

/** The settings that are in effect, where the stored defaults are those of a plain namespace. */
export function settingsInEffect(
  { kind }: NamespaceKind,
  stored: NamespaceSettings,
): NamespaceSettings {
  if (kind !== "atomic") return stored;
  const valueBytesMax = Math.min(stored.valueBytesMax, ATOMIC_VALUE_BYTES_MAX);
  return { ...stored, strict: true, valueBytesMax };
}

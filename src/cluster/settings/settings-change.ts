/** A change to some settings of a namespace. It leaves the rest alone: another node may just have changed them. */
import { LIMIT_NAMES, type NamespaceSettings } from "./namespace-settings.ts";

export type SettingName = keyof NamespaceSettings;

/** The settings that every release knows. */
export const BASIC_NAMES = [
  "conflict",
  "consistency",
  "defaultTtlSeconds",
  "valueBytesMax",
  "maxAgeSeconds",
  "strict",
] as const satisfies readonly SettingName[];

export const SETTING_NAMES: readonly SettingName[] = [...BASIC_NAMES, ...LIMIT_NAMES];

/** The resulting settings on this node, and the names of those that the operator set. */
export interface SettingsChange extends NamespaceSettings {
  /**
   * Includes settings that already have the wanted value here, because another node may have a later value. If absent,
   * the change is whatever differs from this node's settings.
   */
  readonly named?: readonly SettingName[];
}

/** Applies `patch` to `present`, and names the patched settings. */
export function changeSettings(
  present: NamespaceSettings,
  patch: Partial<NamespaceSettings>,
): SettingsChange {
  const named = SETTING_NAMES.filter((name) => Object.hasOwn(patch, name));
  return { ...present, ...patch, named };
}

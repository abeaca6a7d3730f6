/** Reads and writes `DIR/dev.json`, the settings for the next `gyre dev` in this directory. */
import type { Platform } from "../../program/platform/platform.ts";
import { type DevPlan, type DevSettings, parseSettings, settingsPath } from "./dev-plan.ts";

export async function readSettings(
  platform: Platform,
  directory: string,
): Promise<DevSettings | undefined> {
  const text = await platform.files.readText(settingsPath(directory));
  return text === undefined ? undefined : parseSettings(directory, text);
}

export async function writeSettings(
  platform: Platform,
  directory: string,
  settings: DevSettings,
): Promise<void> {
  await platform.files.writeText(settingsPath(directory), `${JSON.stringify(settings, null, 2)}\n`);
  platform.keepOwnerOf(directory, settingsPath(directory));
}

/** Records that a node has left for good. Rereads the file, which another `gyre dev` may have changed. */
export async function forgetNode(platform: Platform, plan: DevPlan, number: number): Promise<void> {
  const settings = (await readSettings(platform, plan.directory)) ?? plan.settings;
  const gone = [...new Set([...(settings.gone ?? []), number])].sort((a, b) => a - b);
  await writeSettings(platform, plan.directory, { ...settings, gone });
}

/** Hands a supervisor's options on to its members. */
import type { ConfigSources } from "./config.ts";
import { parseFile } from "./config-file.ts";
import { environmentName, SERVE_OPTION_KEYS } from "./config-options.ts";

/**
 * The variables that, added to the environment, stand for the flags and the file. A member that is restarted weeks
 * later thus has the options of the others, whatever the file says by then. REQUIRES: the sources are valid.
 */
export function optionsAsVariables(sources: ConfigSources): Record<string, string> {
  const file = sources.file === null ? {} : parseFile(sources.file);
  const variables: Record<string, string> = { GYRE_CONFIG: "" };
  for (const key of SERVE_OPTION_KEYS) {
    const name = environmentName(key);
    const value = sources.flags[key] ?? (sources.environment[name] || file[key]);
    if (value !== undefined) variables[name] = textOf(value);
  }
  return variables;
}

/** A list becomes its items, separated by commas. Text may have nine decimals, and JSON any number of them. */
function textOf(value: unknown): string {
  return typeof value === "number" && !Number.isInteger(value) ? value.toFixed(9) : String(value);
}

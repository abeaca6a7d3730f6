/** The configuration of an embedded node: the options of `gyre serve` as an object. */
import { resolveServeConfig, type ServeConfig } from "./config.ts";
import { ConfigError } from "./config-error.ts";
import { closestName } from "./config-names.ts";
import type { ServeOption } from "./config-option.ts";
import {
  flagName,
  SERVE_OPTION_KEYS,
  SERVE_OPTIONS,
  type ServeOptionKey,
} from "./config-options.ts";

/**
 * Options of the command line only. An application has its own logger and processes, and says `open` for anonymous
 * access.
 */
const CLI_ONLY_KEYS: readonly ServeOptionKey[] = [
  "logFormat",
  "insecureAllowAnonymous",
  "cores",
  "memberPortStep",
];

export const EMBEDDED_KEYS = SERVE_OPTION_KEYS.filter((key) => {
  const option: ServeOption<unknown> = SERVE_OPTIONS[key];
  return option.internal !== true && !CLI_ONLY_KEYS.includes(key);
});

/** Skips the option names in `others`. @throws ConfigError, which names options rather than flags. */
export function resolveEmbeddedConfig(
  options: Readonly<Record<string, unknown>>,
  others: readonly string[],
): ServeConfig {
  const { open = false } = options;
  if (typeof open !== "boolean") {
    throw new ConfigError(`Cannot use open ${JSON.stringify(open)}, want true or false`);
  }
  for (const name of Object.keys(options)) {
    if (name === "open" || others.includes(name) || EMBEDDED_KEYS.some((key) => key === name))
      continue;
    const known = [...EMBEDDED_KEYS, "open", ...others];
    const meant = closestName(name, known);
    const hint = meant === undefined ? "" : `, did you mean ${JSON.stringify(meant)}?`;
    throw new ConfigError(
      `Unknown option ${JSON.stringify(name)}${hint || ","} ${hint === "" ? "want some of" : "The options are"}: ${known.join(", ")}`,
    );
  }
  const flags = Object.fromEntries(EMBEDDED_KEYS.map((key) => [key, options[key]]));
  try {
    const config = resolveServeConfig({ flags, environment: {}, file: null, isEmbedded: true });
    // The application's clients can come from anywhere.
    const node = { ...config.node, open, loopbackOnly: false };
    return { ...config, node, warmUpMs: config.warmUpMs ?? 0 };
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    throw new ConfigError(nameOptions(error.message), { cause: error });
  }
}

/** Turns `--peer-listen` into `peerListen`. Quoted text comes from the application and stays unchanged. */
export function nameOptions(message: string): string {
  return message.replaceAll(/"(?:[^"\\]|\\.)*"|--([a-z][a-z-]*)/g, (found, flag?: string) => {
    return EMBEDDED_KEYS.find((key) => flagName(key) === flag) ?? found;
  });
}

import { ConfigError } from "./config-error.ts";
import { closestName } from "./config-names.ts";
import { SERVE_OPTION_KEYS, SERVE_OPTIONS } from "./config-options.ts";

/** @throws ConfigError */
export function parseFile(file: {
  readonly path: string;
  readonly text: string;
}): Readonly<Record<string, unknown>> {
  let content: unknown;
  try {
    content = JSON.parse(file.text);
  } catch (error) {
    const reason = (error as Error).message;
    const message = `Cannot read the configuration file ${file.path} as JSON: ${reason}`;
    throw new ConfigError(message, { cause: error });
  }
  if (typeof content !== "object" || content === null || Array.isArray(content)) {
    throw new ConfigError(`Cannot use the configuration file ${file.path}, want one JSON object`);
  }
  const repeated = repeatedKey(file.text);
  if (repeated !== null) {
    throw new ConfigError(
      `The key ${JSON.stringify(repeated)} is given twice in the configuration file ${file.path}: remove one`,
    );
  }
  for (const key of Object.keys(content)) {
    if (!Object.hasOwn(SERVE_OPTIONS, key)) {
      const meant = closestName(key, SERVE_OPTION_KEYS);
      const hint = meant === undefined ? "" : `, did you mean ${JSON.stringify(meant)}?`;
      throw new ConfigError(
        `Unknown key ${JSON.stringify(key)} in the configuration file ${file.path}${hint || ","} ` +
          `${hint === "" ? "want some of" : "The keys are"}: ${SERVE_OPTION_KEYS.join(", ")}`,
      );
    }
  }
  return content as Record<string, unknown>;
}

/** The first key that one object has twice. JSON.parse would keep the last value. REQUIRES: valid JSON. */
function repeatedKey(json: string): string | null {
  const objects: Set<string>[] = [];
  for (const [token, text, colon] of json.matchAll(/("(?:[^"\\]|\\.)*")(\s*:)?|[{}]/g)) {
    if (token === "{") objects.push(new Set());
    else if (token === "}") objects.pop();
    else if (text !== undefined && colon !== undefined) {
      const key = JSON.parse(text) as string;
      if (objects.at(-1)?.has(key)) return key;
      objects.at(-1)?.add(key);
    }
  }
  return null;
}

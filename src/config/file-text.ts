import { ConfigError } from "./config-error.ts";

/**
 * The text of a file in UTF-8, without its byte order mark.
 * @throws ConfigError, which has the `name` of the file and none of its content, because that may be secret.
 */
export function fileText(name: string, bytes: Uint8Array): string {
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch (cause) {
    throw new ConfigError(`Cannot read ${name}: it is not valid UTF-8. Save it as UTF-8`, {
      cause,
    });
  }
}

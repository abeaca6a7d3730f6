/** The cluster secrets of a node: from its file, or else from its data directory. */
import { parseSecrets, type ServeConfig } from "../../src/config/config.ts";
import { fileText } from "../../src/config/file-text.ts";
import type { Files } from "../../src/env/files.ts";

const SECRET_BYTES_MIN = 32;

/** @throws Error with advice for the operator, a ConfigError if the content is wrong. */
export function readSecrets(
  config: ServeConfig,
  files: Files,
  ownSecret: () => Uint8Array,
): Uint8Array[] {
  const path = config.clusterSecretFile;
  if (path === null) {
    const { member } = config;
    return [member === null || member.index === 0 ? ownSecret() : secretIn(files, member.root)];
  }
  const content = config.secretFileContent ?? readSecretFile(files, path);
  if (content === undefined) throw new Error(`Cannot find the cluster secret file ${path}`);
  return parseSecrets(path, fileText(path, content));
}

function readSecretFile(files: Files, path: string): Uint8Array | undefined {
  try {
    return files.read(path);
  } catch (cause) {
    const isDirectory = (cause as { readonly code?: unknown } | null)?.code === "EISDIR";
    const reason = isDirectory
      ? "it is a directory. Docker creates one if the file to mount is missing on the host: replace it there with the file, and start again"
      : String(cause instanceof Error ? cause.message : cause);
    throw new Error(`Cannot read the cluster secret file ${path}: ${reason}`, { cause });
  }
}

/** Member 0 has created it, because the other members first start after it. After a restore, the supervisor has. */
function secretIn(files: Files, root: string): Uint8Array {
  const secret = files.read(`${root}/secret`);
  if (secret !== undefined && secret.length >= SECRET_BYTES_MIN) return secret;
  throw new Error(
    `Cannot use secret ${root}/secret: it is missing or damaged. Restore it from a backup, or give the ` +
      "--cluster-secret-file that the members have used.",
  );
}

/** A part is gzipped, and then encrypted with age if there are recipients. So `age -d | gzip -d` opens it. */
import { orNull } from "../../core/base/or-null.ts";
import { CliError, usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";

/** Loaded only for an encrypted repository. */
const age = () => import("age-encryption");

const POST_QUANTUM = /^age1(?:tag)?pq1/;

export class WrongIdentityError extends CliError {}

export interface Identities {
  readonly path: string;
  readonly keys: readonly string[];
}

/** The public keys of `--encrypt-to`, sorted. @throws CliError (usage) */
export async function parseRecipients(text: string | undefined): Promise<readonly string[]> {
  if (text === undefined) return [];
  const recipients = [...new Set(text.split(",").map((one) => one.trim()))].sort();
  // Neither the text nor the library's error is passed on, because the text may be a secret key.
  if (await packPart(new Uint8Array(0), recipients).catch(() => null)) return recipients;
  if (new Set(recipients.map((one) => POST_QUANTUM.test(one))).size > 1) {
    throw usageError(
      "Cannot use post-quantum keys and others together in --encrypt-to, because the others would undo their protection. Give keys of one kind",
    );
  }
  throw usageError(
    "Cannot use --encrypt-to, want public keys that begin with age1, separated by commas. `age-keygen -y FILE` prints that of an identity",
  );
}

/** Reads a file as `age-keygen` writes it. @throws CliError (usage) */
export async function readIdentities(
  platform: Platform,
  path: string | undefined,
): Promise<Identities | null> {
  if (path === undefined) return null;
  const want = "want a file from age-keygen, with a line that begins with AGE-SECRET-KEY-";
  if (/^AGE-SECRET-KEY-/i.test(path)) throw usageError(`Cannot use --identity-file, ${want}`);
  const text = await platform.files.readText(path);
  if (text === undefined) throw usageError(`Cannot read ${path}: no such file`);
  const keys = text.split("\n").flatMap((line) => /^[^#].*/.exec(line.trim()) ?? []);
  const decrypter = new (await age()).Decrypter();
  const isKey = (key: string): boolean => orNull(() => decrypter.addIdentity(key)) !== null;
  if (keys.length === 0 || !keys.every(isKey)) throw usageError(`Cannot use ${path}, ${want}`);
  return { path, keys };
}

export async function packPart(
  bytes: Uint8Array,
  recipients: readonly string[],
): Promise<Uint8Array> {
  const gzipped = await transform(bytes, new CompressionStream("gzip"));
  if (recipients.length === 0) return gzipped;
  const encrypter = new (await age()).Encrypter();
  for (const recipient of recipients) encrypter.addRecipient(recipient);
  return await encrypter.encrypt(gzipped);
}

/** @throws CliError without a matching identity; any other Error if the part is malformed. */
export async function unpackPart(
  bytes: Uint8Array,
  recipients: readonly string[],
  identities: Identities | null,
): Promise<Uint8Array> {
  const gzipped = recipients.length === 0 ? bytes : await decrypt(bytes, recipients, identities);
  return await transform(gzipped, new DecompressionStream("gzip"));
}

async function decrypt(
  bytes: Uint8Array,
  recipients: readonly string[],
  identities: Identities | null,
): Promise<Uint8Array> {
  const encrypted = `The restore point is encrypted to ${recipients.join(", ")}`;
  if (identities === null) throw usageError(`${encrypted}: name its key with --identity-file`);
  const decrypter = new (await age()).Decrypter();
  for (const key of identities.keys) decrypter.addIdentity(key);
  try {
    return await decrypter.decrypt(bytes);
  } catch (cause) {
    if (!String(cause).includes("no identity matched")) throw cause;
    throw new WrongIdentityError(`${encrypted}, and ${identities.path} holds no key for that`, {
      cause,
    });
  }
}

async function transform(bytes: Uint8Array, through: GenericTransformStream): Promise<Uint8Array> {
  // Not a Blob: on Node its copy of the bytes stays until a full garbage collection.
  const source = new ReadableStream({
    start: (controller) => {
      controller.enqueue(bytes);
      controller.close();
    },
  });
  const stream = source.pipeThrough(through);
  return new Uint8Array(await new Response(stream).arrayBuffer());
}

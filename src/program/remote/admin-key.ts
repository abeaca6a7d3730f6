/** Authenticates with an access token, or with a short-lived token sealed with the cluster secret. */

import type { GyreClient } from "../../client/client.ts";
import { GyreError } from "../../client/contract/errors.ts";
import { parseSecrets } from "../../config/config.ts";
import { isLoopback } from "../../config/loopback.ts";
import type { SealPurpose } from "../../core/access/sealed-key.ts";
import { sealFirstToken } from "../../offline/first-token.ts";
import { CliError, usageError } from "../platform/errors.ts";
import type { Platform } from "../platform/platform.ts";
import { type ConnectionFlags, connect, givenToken, urlsOf } from "./connection.ts";
import { checkNodeVersion } from "./node-version.ts";

interface AdminFlags extends ConnectionFlags {
  readonly data?: string | undefined;
  readonly "cluster-secret-file"?: string | undefined;
}

const DATA_DEFAULT = "gyre-data";
const SECRET_BYTES = 32;

/** @throws CliError */
export async function connectAsAdmin(platform: Platform, flags: AdminFlags) {
  const { data, "cluster-secret-file": file } = flags;
  const isSealing = data !== undefined || file !== undefined;
  if (!isSealing && (await givenToken(platform, flags)) !== undefined) {
    return await connect(platform, flags);
  }
  return await connectSealed(platform, flags, "client-tokens");
}

/** Runs `read` with a client that has the right `metrics`. GYRE_CLUSTER_SECRET_FILE alone has no effect. */
export async function observe<T>(
  platform: Platform,
  flags: AdminFlags,
  read: (client: GyreClient) => Promise<T>,
): Promise<T> {
  if (flags["cluster-secret-file"] === undefined) return await read(await connect(platform, flags));
  const client = await connectSealed(platform, flags, "metrics");
  return await read(client).catch(async (error: unknown) => {
    // A node that is too old may not know this kind of token.
    if (error instanceof GyreError && error.status === 401) await checkNodeVersion(client);
    throw error;
  });
}

async function connectSealed(platform: Platform, flags: AdminFlags, purpose: SealPurpose) {
  const isSealing = flags.data !== undefined || flags["cluster-secret-file"] !== undefined;
  if (isSealing && flags["token-file"] !== undefined) {
    throw usageError("Give a token with --token-file, or the secret of a node, not both");
  }
  const secret = await readSecret(platform, flags);
  urlsOf(platform, flags).forEach(refuseInTheClear);
  const token = sealFirstToken(platform.crypto, secret, platform.clock.wallMs(), purpose);
  return await connect(platform, flags, { token });
}

/** For a few minutes a sealed admin token is as powerful as the secret. */
function refuseInTheClear(url: string): void {
  const { protocol, hostname } = URL.canParse(url) ? new URL(url) : { protocol: "", hostname: "" };
  if (protocol === "https:" || isLoopback(hostname.replace(/^\[|\]$/g, ""))) return;
  throw usageError(
    `Refusing to authenticate with the cluster secret over ${url}: use https or a local node, such as --url http://127.0.0.1:7070`,
  );
}

async function readSecret(platform: Platform, flags: AdminFlags): Promise<Uint8Array> {
  const { environment } = platform;
  const { data } = flags;
  const fromEnvironment = environment["GYRE_CLUSTER_SECRET_FILE"] || undefined;
  const file = flags["cluster-secret-file"] ?? (data === undefined ? fromEnvironment : undefined);
  if (file !== undefined) return await readSecretFile(platform, file);
  const directory = data ?? (environment["GYRE_DATA"] || DATA_DEFAULT);
  const ofDev = `${directory}/cluster-secret`;
  if ((await platform.files.sizeBytes(ofDev)) !== undefined) {
    return await readSecretFile(platform, ofDev);
  }
  const own = `${directory}/secret`;
  if ((await platform.files.sizeBytes(own)) === SECRET_BYTES) {
    const { stream } = await platform.files.openRead(own);
    return new Uint8Array(await new Response(stream).arrayBuffer());
  }
  throw new CliError(
    `Cannot authenticate: there is no admin token (--token-file, GYRE_TOKEN), and no secret in ${directory}. ` +
      "Give the data directory of a local node with --data, or its cluster secret with --cluster-secret-file",
  );
}

async function readSecretFile(platform: Platform, path: string): Promise<Uint8Array> {
  const text = await platform.files.readText(path);
  if (text === undefined) throw new CliError(`There is no cluster secret file ${path}`);
  const [first = new Uint8Array(0)] = parseSecrets(path, text);
  return first;
}

/** What a cluster backup and a restore share: their connection and their retries. */

import type { GyreClient, HttpRequest, HttpResponse } from "../../client/client.ts";
import { GyreError } from "../../client/contract/errors.ts";
import { BULK_SHARE, Pace } from "../../client/operations/pace.ts";
import { assert } from "../../core/base/assert.ts";
import type { Api } from "../../http/openapi/api.ts";
import { CliError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { connectAsAdmin } from "../../program/remote/admin-key.ts";
import { type Backoff, createBackoff } from "../../program/remote/backoff.ts";
import {
  type BulkFlags,
  retryBudgetMsOf,
  watchForStop,
} from "../../program/remote/bulk-command.ts";
import { isRetryable } from "../../program/remote/bulk-target.ts";
import {
  connect,
  getJson,
  givenToken,
  jsonOf,
  timeOf,
  timeoutMsOf,
  urlsOf,
} from "../../program/remote/connection.ts";
import { checkNodeVersion } from "../../program/remote/node-version.ts";
import { withRetries } from "../../program/remote/resume.ts";
import { guardCluster, type TargetGuard } from "../../program/remote/target-guard.ts";
import { OverloadThrottle } from "../../program/remote/throttle.ts";
import type { Namespace } from "./backup-files.ts";

export const BACKUP_PATH = "/v1/cluster/backup";
/** A page may hold several large values, and wait for a node that has just failed. */
export const TIMEOUT_DEFAULT_MS = 120_000;
/** How often the state is saved. An interruption repeats this much work. */
export const CHECKPOINT_INTERVAL_MS = 1_000;

/** For all addresses together, since they write to the same owners. Fewer while the cluster is overloaded. */
export const REQUESTS_AT_ONCE = 4;

export interface SessionFlags extends BulkFlags {
  readonly "cluster-secret-file"?: string | undefined;
}

/** Its namespaces are typed as in the backup's manifest, where they are stored. */
export interface Catalog extends Omit<Api<"BackupCatalog">, "namespaces"> {
  readonly namespaces: readonly Namespace[];
}

export interface Session {
  readonly platform: Platform;
  readonly client: GyreClient;
  /** The addresses of `--url`, the preferred one first. */
  readonly urls: readonly string[];
  readonly timeoutMs: number;
  /** A client that uses only this address, and does not retry. */
  connectTo(url: string, timeoutMs: number): Promise<GyreClient>;
  /** Prefers the next address of `--url` from now on. A node that is cut off from its peers still responds. */
  useNextServer(): Promise<void>;
  /** Sends this access token from now on, in place of the user's. */
  useToken(token: string): Promise<void>;
  /** From now on, `client` may use the namespaces that this restore has closed. */
  joinRestore(id: string): Promise<void>;
  /** A new client for the routes that need an admin token even on an open node. A sealed token soon expires. */
  admin(): Promise<GyreClient>;
  /** The first one binds the session to its cluster. It is not retried, so that a wrong address fails at once. */
  catalog(): Promise<Catalog>;
  backoff(): Backoff;
  /** For requests on the keys of a namespace, by its rate limit in the latest catalog. */
  pace(namespace: string): Pace;
  /** REQUIRES: a catalog was read. @throws TargetChangedError if the server now belongs to another cluster. */
  retry<T>(request: () => Promise<T>): Promise<T>;
  /** One attempt of `retry`, for a request that goes to such a client. */
  attemptAt<T>(client: GyreClient, request: () => Promise<T>): Promise<T>;
  /** Like `retry`, for a GET or a repeatable POST of `json`. A token needs no right to ask for the cluster's id. */
  read<T>(
    client: () => Promise<GyreClient>,
    target: string,
    parse: (response: HttpResponse) => T | Promise<T>,
    json?: object,
  ): Promise<T>;
  /** For loading tokens, after which the cluster may refuse `client`. A new cluster is open, and is still detected. */
  retryClosing<T>(request: () => Promise<T>): Promise<T>;
  isStopped(): boolean;
  readonly isQuiet: boolean;
}

/** Runs `act` while stop signals only set `isStopped`. `ifReplaced` tells the user what another cluster means. */
export async function inSession<T>(
  platform: Platform,
  given: SessionFlags,
  ifReplaced: string,
  act: (session: Session) => Promise<T>,
): Promise<T> {
  const { "token-file": tokenFile, "cluster-secret-file": secretFile } = given;
  const urls = [...urlsOf(platform, given)];
  const server = () => ({
    url: urls.join(","),
    namespace: "default",
    "ca-file": given["ca-file"],
    "timeout-ms": given["timeout-ms"] ?? `${TIMEOUT_DEFAULT_MS}`,
  });
  const flags = () => ({ ...server(), "token-file": tokenFile });
  const budgetMs = retryBudgetMsOf(given);
  const connecting = readingOnce(platform);
  let own: { readonly token?: string; readonly restore?: string } = {};
  let client = await connect(connecting, flags());
  const reconnect = async (more: typeof own): Promise<void> => {
    own = { ...own, ...more };
    client = await connect(connecting, flags(), own);
  };
  const stop = watchForStop(platform);
  const throttle = new OverloadThrottle(platform.clock, REQUESTS_AT_ONCE);
  let latest: Catalog | undefined;
  const guard = (named?: string | null, at = client): TargetGuard => {
    assert(latest !== undefined, "a session must read the catalog first");
    return guardCluster(at, latest.clusterId, ifReplaced, named);
  };
  const session: Session = {
    platform,
    get client() {
      return client;
    },
    urls,
    timeoutMs: timeoutMsOf(given) ?? TIMEOUT_DEFAULT_MS,
    connectTo: (url, timeoutMs) =>
      connect(
        connecting,
        { ...flags(), url, "timeout-ms": `${timeoutMs}` },
        { ...own, retries: 0 },
      ),
    useNextServer: async () => {
      urls.push(...urls.splice(0, 1));
      await reconnect({});
    },
    useToken: (token) => reconnect({ token }),
    joinRestore: (restore) => reconnect({ restore }),
    admin: async () => {
      if (secretFile !== undefined) {
        return await connectAsAdmin(connecting, { ...server(), "cluster-secret-file": secretFile });
      }
      if ((await givenToken(connecting, flags())) !== undefined) return client;
      throw new CliError(
        "Access tokens are read and loaded only with a token (--token-file, GYRE_TOKEN) or the cluster secret (--cluster-secret-file), even on an open node",
      );
    },
    catalog: async () => {
      latest = await (latest === undefined
        ? readCatalog(client)
        : session.read(async () => client, BACKUP_PATH, jsonOf<Catalog>));
      return latest;
    },
    pace: pacesOf(platform, () => latest),
    backoff: () => createBackoff(platform, budgetMs, throttle),
    retry: (request) =>
      withRetries(session.backoff(), session, () => session.attemptAt(client, request)),
    attemptAt: (at, request) => throttle.run(() => guard(null, at).run(request)),
    read: (clientOf, target, parse, json) =>
      withRetries(session.backoff(), session, () =>
        throttle.run(async () => await parse(await guarded(await clientOf(), target, json, guard))),
      ),
    retryClosing: (request) =>
      withRetries(session.backoff(), session, async () => {
        // Not with the session's own token, which another cluster would refuse without telling its id.
        const asUser = await connect(connecting, flags());
        return await guard(null, asUser).confirm().catch(ignoreUnauthorized).then(request);
      }),
    isStopped: () => stop.asked,
    isQuiet: given.quiet === true || given.json === true,
  };
  try {
    return await act(session);
  } finally {
    stop.forget();
  }
}

/** A session connects many times, and its token, secret or CA file may be a pipe, which can be read only once. */
function readingOnce(platform: Platform): Platform {
  const texts = new Map<string, Promise<string | undefined>>();
  const readText = (path: string): Promise<string | undefined> => {
    const text = texts.get(path) ?? platform.files.readText(path);
    texts.set(path, text);
    return text;
  };
  return { ...platform, files: { ...platform.files, readText } };
}

function pacesOf({ clock }: Platform, latest: () => Catalog | undefined): Session["pace"] {
  const paces = new Map<string, Pace>();
  return (namespace) => {
    const rateLimit = (): number | null => {
      const found = latest()?.namespaces.find(({ name }) => name === namespace);
      const limit = found?.["requestsPerSecondPerNode"];
      return typeof limit === "number" ? limit : null;
    };
    const pace = paces.get(namespace) ?? new Pace(timeOf(clock), BULK_SHARE, rateLimit);
    paces.set(namespace, pace);
    return pace;
  };
}

/** The response itself names its cluster. */
async function guarded(
  client: GyreClient,
  target: string,
  json: object | undefined,
  guard: (named?: string | null) => TargetGuard,
): Promise<HttpResponse> {
  const request: Pick<HttpRequest, "method" | "body"> =
    json === undefined ? { method: "GET" } : { method: "POST", body: JSON.stringify(json) };
  const response = await client
    .send({ ...request, target, repeatable: true, accept: [200] })
    .catch(async (error: unknown) => {
      // Another cluster may be why it was refused. A refused cursor needs no right to ask for the cluster's id.
      if (!isRetryable(error) && !isBadRequest(error)) await guard().confirm();
      throw error;
    });
  await guard(response.headers.get("gyre-cluster")).confirm();
  return response;
}

function isBadRequest(error: unknown): boolean {
  return error instanceof GyreError && error.status === 400;
}

function ignoreUnauthorized(error: unknown): void {
  if (!(error instanceof GyreError && error.code === "unauthorized")) throw error;
}

async function readCatalog(client: GyreClient): Promise<Catalog> {
  await checkNodeVersion(client);
  return await getJson<Catalog>(client, BACKUP_PATH);
}

/**
 * Lets the addresses of `--url` take turns, so that no single node coordinates a whole restore
 * (docs/internals/backup-format.md#a-restore-checks-every-key).
 *
 * A turn is one attempt at one address. If it fails, the address rests, and the caller takes the ordinary way through
 * the session, which fails over, retries and reports errors. The session's limit on requests covers both ways, so more
 * addresses put no more rows in flight.
 */
import type { GyreClient, HttpRequest, HttpResponse } from "../../client/client.ts";
import { isClientError } from "../../client/contract/errors.ts";
import { jsonOf } from "../../client/transport/failures.ts";
import { headerTimeoutMs } from "../../client/transport/timeouts.ts";
import type { Api } from "../../http/openapi/api.ts";
import { terminalName } from "../../program/text/output.ts";
import type { Session } from "../cluster/backup-session.ts";

/** For an address to say which node it reaches. A restore waits this long at its start for one that is silent. */
const PROBE_TIMEOUT_MS = 2_000;
/** For the same question before and after a turn, when the node is busy. */
const CONFIRM_TIMEOUT_MS = 10_000;
/** The rest after a failure. It doubles until a turn succeeds, because a turn that hangs holds up the later batches. */
const REST_MS = 5_000;
const REST_MAX_MS = 600_000;

interface Identity {
  readonly clusterId: string;
  readonly region: string;
  readonly version: string;
}

interface Server {
  readonly url: string;
  readonly client: GyreClient;
  /** When it is probed again, on the monotonic clock. Null while it takes turns. */
  restsUntilMs: number | null;
  failures: number;
}

export class RestoreServers {
  readonly #session: Session;
  readonly #clusterId: string;
  /** The one whose turn is next comes first. */
  readonly #servers: Server[] = [];
  /** That of the first address that responds. The others must match it. */
  #first: Identity | undefined;

  /** Says on stderr which addresses take no turns, and why. */
  static async open(session: Session, clusterId: string): Promise<RestoreServers> {
    const servers = new RestoreServers(session, clusterId);
    await servers.#survey();
    return servers;
  }

  private constructor(session: Session, clusterId: string) {
    this.#session = session;
    this.#clusterId = clusterId;
  }

  /**
   * Null if no address has a turn, or the attempt failed. REQUIRES: the request can be repeated.
   * @throws CliError if the address now belongs to another cluster.
   */
  async attempt(request: HttpRequest): Promise<HttpResponse | null> {
    const session = this.#session;
    const server = this.#next();
    if (server === undefined) return null;
    // The time that the session's client gives one address before it fails over.
    const timeoutMs = headerTimeoutMs(request, session.timeoutMs, session.urls.length - 1);
    try {
      const send = () => server.client.send({ ...request, timeoutMs });
      const response = await session.attemptAt(server.client, send);
      server.failures = 0;
      return response;
    } catch (error) {
      if (!isClientError(error)) throw error;
      // The requests that were in flight together count as one failure.
      if (server.restsUntilMs === null) this.#rest(server);
      return null;
    }
  }

  async #survey(): Promise<void> {
    const { platform, urls, isQuiet, timeoutMs } = this.#session;
    for (const url of new Set(urls)) {
      const client = await this.#session.connectTo(url, Math.min(timeoutMs, CONFIRM_TIMEOUT_MS));
      this.#servers.push({ url, client, restsUntilMs: null, failures: 0 });
    }
    const identities = await Promise.all(this.#servers.map(({ client }) => identify(client)));
    for (const [index, server] of this.#servers.entries()) {
      const obstacle = this.#admit(server, identities[index] ?? null);
      if (obstacle === null || isQuiet || this.#servers.length === 1) continue;
      await platform.stderr.write(
        `${server.url} is used only for failover: ${terminalName(obstacle)}\n`,
      );
    }
  }

  /** Returns why the server rests instead, or null. */
  #admit(server: Server, identity: Identity | null): string | null {
    if (identity?.clusterId === this.#clusterId) this.#first ??= identity;
    const obstacle = obstacleOf(identity, this.#clusterId, this.#first);
    if (obstacle === null) server.restsUntilMs = null;
    else this.#rest(server);
    return obstacle;
  }

  #rest(server: Server): void {
    const restMs = Math.min(REST_MAX_MS, REST_MS * 2 ** server.failures);
    server.restsUntilMs = this.#session.platform.clock.monotonicMs() + restMs;
    server.failures += 1;
  }

  /** Also probes the servers whose rest is over. No batch waits for that. */
  #next(): Server | undefined {
    const servers = this.#servers;
    const nowMs = this.#session.platform.clock.monotonicMs();
    for (const server of servers) {
      if (server.restsUntilMs === null || nowMs < server.restsUntilMs) continue;
      server.restsUntilMs = Number.POSITIVE_INFINITY;
      void identify(server.client).then((identity) => this.#admit(server, identity));
    }
    const at = servers.findIndex((one) => one.restsUntilMs === null);
    if (at === -1) return undefined;
    servers.push(...servers.splice(at, 1));
    return servers.at(-1);
  }
}

function obstacleOf(
  identity: Identity | null,
  clusterId: string,
  first: Identity | undefined,
): string | null {
  if (identity === null) return "no member of a cluster responds there";
  if (identity.clusterId !== clusterId) return `it belongs to the cluster ${identity.clusterId}`;
  // Its share of the backup would cross the link between the regions twice.
  if (identity.region !== first?.region) return `it is in another region, ${identity.region}`;
  // The node that receives an entry makes its record, and versions differ in how they do that.
  if (identity.version !== first.version) return `it runs another version, ${identity.version}`;
  return null;
}

/** Null unless a member of a cluster responds. Never rejects. */
async function identify(client: GyreClient): Promise<Identity | null> {
  const request = { method: "GET", target: "/v1/cluster", repeatable: true } as const;
  try {
    const response = await client.send({ ...request, accept: [200], timeoutMs: PROBE_TIMEOUT_MS });
    const { clusterId, version, self, nodes } = jsonOf(response) as Api<"Cluster">;
    const region = nodes.find(({ id }) => id === self)?.region;
    return clusterId === null || region === undefined ? null : { clusterId, region, version };
  } catch {
    // Whatever is at this address, the restore can do without it.
    return null;
  }
}

/** A connection to Redis or Valkey that logs in, and reconnects as long as a SCAN cursor remains valid. */

import { CliError, EXIT, usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import type {
  RedisCommand,
  RedisConnection,
  RedisServer,
} from "../../program/platform/source-access.ts";
import { createBackoff } from "../../program/remote/backoff.ts";
import { sentinelFault } from "./redis-role.ts";
import type { LiveOptions } from "./source.ts";
import { badAddress, parseSourceUrl, quoteServer, SECRET_PLACES } from "./source-secret.ts";

const ADDRESS = "redis://[USER@]HOST[:PORT][/DATABASE], or rediss:// for TLS";
const DEFAULT_PORT = 6379;
/** The TLS alerts for a client certificate (RFC 8446, section 6.2), as the runtimes spell them. */
const CERTIFICATE_ALERT = /alert.*(?:certificate|unknown.?ca)/i;
/** The alert may be lost when the server closes the connection, and TLS 1.2 has none for a missing certificate. */
const HANG_UP = /Connection is closed|ECONNRESET|EPIPE|handshake.?failure/i;

export interface RedisAddress extends RedisServer {
  /** Without the user, because redis-cli takes a password in that place. */
  readonly name: string;
  readonly user: string;
  readonly database: number;
}

/** @throws CliError (usage) */
export function parseRedisAddress(
  given: string,
  clientCertificate: RedisServer["clientCertificate"],
): RedisAddress {
  const { protocol, username, hostname, port: portText, pathname } = parseSourceUrl(given, ADDRESS);
  if (!/^(?:redis|valkey)s?:$/.test(protocol) || !/^(?:\/\d{0,9})?$/.test(pathname))
    throw badAddress(ADDRESS);
  const port = portText === "" ? DEFAULT_PORT : Number(portText);
  const database = Number(pathname.slice(1));
  const isTls = protocol === "rediss:" || protocol === "valkeys:";
  if (clientCertificate !== undefined && !isTls)
    throw usageError("Cannot use --source-cert-file without TLS: want a rediss:// address");
  try {
    return {
      name: `${protocol}//${hostname}:${port}/${database}`,
      host: hostname.replace(/^\[(.*)\]$/, "$1"),
      port,
      isTls,
      clientCertificate,
      user: decodeURIComponent(username),
      database,
    };
  } catch (cause) {
    throw usageError("Cannot use the user name of the source: write % as %25", cause);
  }
}

/** A string reply as text. Empty for any other reply. */
export function textOf(reply: unknown): string {
  return reply instanceof Uint8Array ? new TextDecoder().decode(reply) : "";
}

export class RedisSession {
  readonly #platform: Platform;
  readonly #address: RedisAddress;
  readonly #options: LiveOptions;
  #connection: RedisConnection | null = null;
  /** Identifies the server process. Undefined before the first login, and null if the server does not tell. */
  #runId: string | null | undefined;

  constructor(platform: Platform, address: RedisAddress, options: LiveOptions) {
    this.#platform = platform;
    this.#address = address;
    this.#options = options;
  }

  /** Like `RedisConnection.send`. A server that was never reached is not retried. @throws CliError */
  async send(commands: readonly RedisCommand[]): Promise<readonly unknown[]> {
    const backoff = createBackoff(this.#platform, this.#options.retryBudgetMs);
    for (;;) {
      try {
        return await (this.#connection ?? (await this.#logIn())).send(commands);
      } catch (cause) {
        this.close();
        if (cause instanceof CliError) throw cause;
        if (this.#runId !== undefined && !this.#options.isStopped() && (await backoff.pause()))
          continue;
        const { message } = cause as Error;
        const reason =
          this.#certificateFault(message) ?? quoteServer(message, this.#options.secret);
        throw new CliError(`Cannot reach ${this.#address.name}: ${reason}`, {
          exitCode: EXIT.notReached,
          cause,
        });
      }
    }
  }

  /** The error for a reply that the import cannot continue with. */
  refusal(reply: unknown): CliError {
    const message = reply instanceof Error ? reply.message : "its reply is not that of Redis";
    // An unknown command is echoed with its arguments cut short, so a part of the password would not be recognized.
    const reason = quoteServer(message.replace(/, with args .*/s, ""), this.#options.secret);
    const hint = /^(?:NOAUTH|WRONGPASS)/.test(message)
      ? ` The password is read from ${SECRET_PLACES}`
      : "";
    return new CliError(`Cannot read ${this.#address.name}: ${reason}${hint}`);
  }

  close(): void {
    this.#connection?.close();
    this.#connection = null;
  }

  /** Explains a connection that failed because of the client certificate, or may have. Null for any other. */
  #certificateFault(message: string): string | null {
    const { isTls, clientCertificate } = this.#address;
    if (!isTls || this.#runId !== undefined) return null;
    const isAlert = CERTIFICATE_ALERT.test(message);
    if (!isAlert && !HANG_UP.test(message)) return null;
    const fault =
      clientCertificate === undefined
        ? "it wants a client certificate. Give one with --source-cert-file and --source-key-file"
        : "it refuses the client certificate. Check that it is valid, and signed by an authority in the server's tls-ca-cert-file";
    return isAlert ? fault : `it closed the TLS connection, perhaps because ${fault}`;
  }

  async #logIn(): Promise<RedisConnection> {
    const { user, database } = this.#address;
    const { secret } = this.#options;
    const connection = await this.#platform.sources.connectRedis(this.#address);
    this.#connection = connection;
    const setup: RedisCommand[] = [];
    if (user !== "") setup.push(["AUTH", user, secret ?? ""]);
    else if (secret !== undefined) setup.push(["AUTH", secret]);
    if (database !== 0) setup.push(["SELECT", String(database)]);
    const replies = await connection.send([...setup, ["INFO", "server"], ["INFO", "sentinel"]]);
    const info = replies.slice(setup.length).map(textOf).join("\n");
    // A Sentinel also refuses SELECT and the primary's password, which would hide the cause.
    const fault = sentinelFault(info);
    if (fault !== null) throw this.refusal(new Error(fault));
    const refused = replies.slice(0, setup.length).find((reply) => reply instanceof Error);
    if (refused !== undefined) throw this.refusal(refused);
    const runId = /^run_id:(\w+)/m.exec(info)?.[1] ?? null;
    // Each process orders its keys differently, so continuing with the old cursor would miss some.
    if (this.#runId !== undefined && (runId === null || runId !== this.#runId))
      throw this.refusal(new Error("the connection was lost, and the server may have restarted"));
    this.#runId = runId;
    return connection;
  }
}

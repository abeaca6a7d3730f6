/**
 * Requests to S3 over node:http. The `fetch` of the runtimes cannot tell a slow transfer from a stalled one, and each
 * has its own rules for proxies and certificates, if any.
 */
import { Agent, type ClientRequest, request as requestHttp } from "node:http";
import { request as requestHttps, Agent as SecureAgent } from "node:https";
import { isIP } from "node:net";
import { unescape as percentDecoded } from "node:querystring";
import type { Duplex } from "node:stream";
import { connect as connectTls } from "node:tls";
import { BucketFetchError, type BucketRequest } from "../../src/program/platform/bucket-fetch.ts";
import { isTransient } from "../../src/program/remote/backoff.ts";
import { wholeResponse } from "./whole-response.ts";

/** A healthy request ends by itself before a stop is noticed. */
const STOP_POLL_MS = 1_000;
/** An upload shows progress after each piece. */
const PIECE_BYTES = 64 * 1024;
/** Idle connections are closed before a server does that, which may be after 5 s. */
const KEEP_ALIVE = { keepAlive: true, timeout: 4_000 } as const;
const UNTRUSTED = /SELF_SIGNED|UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)|CERT_UNTRUSTED/;

/** Opens a TLS connection through an HTTP proxy (RFC 9110, 9.3.6). Its own requests end with `signal`. */
interface Tunnel {
  readonly target: URL;
  readonly proxy: URL;
  readonly trust: Trust;
  readonly signal: AbortSignal;
}
type Trust = { readonly ca?: string };

class TunnelAgent extends SecureAgent {
  /** The agent passes on the options of the request that needs a connection. */
  override createConnection(
    options: object,
    done?: (error: Error | null, socket: Duplex) => void,
  ): undefined {
    openTunnel((options as { readonly tunnel: Tunnel }).tunnel).then(
      (socket) => done?.(null, socket),
      (error: Error) => done?.(error, undefined as never),
    );
  }
}

const agents = new Map<string, Agent>();

export async function fetchBucket(url: string, request: BucketRequest): Promise<Response> {
  const { stallMs, isStopped, body } = request;
  const abort = new AbortController();
  const giveUp = (kind: BucketFetchError["kind"], message: string): void =>
    abort.abort(new BucketFetchError(kind, message));
  const stall = setTimeout(() => giveUp("stalled", `stalled for ${stallMs} ms`), stallMs);
  const poll = setInterval(() => isStopped() && giveUp("stopped", "stopped"), STOP_POLL_MS);
  const onProgress = (): void => void stall.refresh();
  try {
    return await new Promise<Response>((resolve, reject) => {
      const call = begin(new URL(url), request, abort.signal);
      abort.signal.addEventListener("abort", () => {
        reject(abort.signal.reason);
        call.destroy();
      });
      call.on("error", reject);
      call.on("response", (response) => {
        onProgress();
        wholeResponse(response).then((whole) => {
          resolve(whole);
          // A server may refuse a put without reading it.
          if (body !== undefined && !call.writableEnded) call.destroy();
        }, reject);
        response.on("data", onProgress);
      });
      upload(call, body ?? new Uint8Array(0), onProgress);
    });
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    throw UNTRUSTED.test(code ?? "") ? new BucketFetchError("untrusted", message) : error;
  } finally {
    clearTimeout(stall);
    clearInterval(poll);
  }
}

function begin(target: URL, request: BucketRequest, signal: AbortSignal): ClientRequest {
  const { method, body, authorities } = request;
  const trust: Trust = authorities === null ? {} : { ca: authorities };
  const headers = {
    ...Object.fromEntries(request.headers),
    host: target.host,
    ...(body && { "content-length": `${body.length}` }),
  };
  if (request.proxy === null) {
    return send(target, { method, headers, ...trust, agent: agentFor(target, null) });
  }
  const proxy = new URL(request.proxy);
  if (target.protocol === "https:") {
    const tunnel: Tunnel = { target, proxy, trust, signal };
    return send(target, { method, headers, ...trust, agent: agentFor(target, proxy), tunnel });
  }
  return send(proxy, {
    method,
    path: target.href,
    agent: agentFor(proxy, null),
    ...proxyOptions(proxy, headers, trust),
  });
}

function send(url: URL, options: object): ClientRequest {
  const address = url.origin + url.pathname + url.search;
  return (url.protocol === "https:" ? requestHttps : requestHttp)(address, options);
}

/** The global agents are not used, because a runtime may apply the proxy variables to them. */
function agentFor({ protocol }: URL, tunnelProxy: URL | null): Agent {
  const name = tunnelProxy?.href ?? protocol;
  const Direct = protocol === "https:" ? SecureAgent : Agent;
  const agent = agents.get(name) ?? new (tunnelProxy === null ? Direct : TunnelAgent)(KEEP_ALIVE);
  agents.set(name, agent);
  return agent;
}

function upload(call: ClientRequest, rest: Uint8Array, onProgress: () => void): void {
  if (rest.length === 0) {
    call.end();
    return;
  }
  call.write(rest.subarray(0, PIECE_BYTES), (error) => {
    if (error || call.destroyed) return;
    onProgress();
    upload(call, rest.subarray(PIECE_BYTES), onProgress);
  });
}

function openTunnel({ target, proxy, trust, signal }: Tunnel): Promise<Duplex> {
  return new Promise((resolve, reject) => {
    const authority = `${target.hostname}:${target.port || 443}`;
    const call = send(proxy, {
      method: "CONNECT",
      path: authority,
      agent: agentFor(proxy, null),
      signal,
      ...proxyOptions(proxy, { host: authority }, trust),
    });
    call.on("error", reject);
    call.on("connect", ({ statusCode: status = 0 }, socket) => {
      if (status >= 200 && status < 300) {
        socket.setTimeout(0);
        // Node 24.24 drops a connection that has unread bytes when a request gets it, as one has during a handshake.
        const secure = connectTls({ socket, ...namesOf(target), ...trust });
        const cancel = (): void => void secure.destroy(signal.reason);
        signal.addEventListener("abort", cancel);
        secure.once("error", reject);
        secure.once("secureConnect", () => {
          signal.removeEventListener("abort", cancel);
          resolve(secure);
        });
        return;
      }
      socket.destroy();
      const message = `the proxy has responded with the status ${status}`;
      reject(
        isTransient(status) ? new Error(message) : new BucketFetchError("proxy-refused", message),
      );
    });
    call.end();
  });
}

/** The proxy's certificate is checked against its own name, and not against the `host` header. */
function proxyOptions(proxy: URL, headers: object, trust: Trust): object {
  const user = percentDecoded(`${proxy.username}:${proxy.password}`);
  const authorization = `Basic ${Buffer.from(user).toString("base64")}`;
  return {
    ...trust,
    servername: namesOf(proxy).servername,
    headers: { ...headers, ...(user !== ":" && { "proxy-authorization": authorization }) },
  };
}

/** TLS must not send an IP address as the server's name. */
function namesOf({ hostname }: URL): { readonly host: string; readonly servername: string } {
  const host = hostname.replace(/^\[|\]$/g, "");
  return { host, servername: isIP(host) === 0 ? host : "" };
}

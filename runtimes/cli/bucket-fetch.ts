/**
 * Requests to S3 over node:http. The `fetch` of the runtimes cannot tell a slow transfer from a stalled one, and each
 * has its own rules for proxies and certificates, if any.
 */
import { Agent, type ClientRequest, request as requestHttp } from "node:http";
import { request as requestHttps, Agent as SecureAgent } from "node:https";
import { isIP } from "node:net";
import { unescape as percentDecoded } from "node:querystring";
import { HttpsProxyAgent } from "https-proxy-agent";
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

const agents = new Map<string, Agent>();

export async function fetchBucket(url: string, request: BucketRequest): Promise<Response> {
  const { stallMs, isStopped } = request;
  const abort = new AbortController();
  const giveUp = (kind: BucketFetchError["kind"], message: string): void =>
    abort.abort(new BucketFetchError(kind, message));
  const stall = setTimeout(() => giveUp("stalled", `stalled for ${stallMs} ms`), stallMs);
  const poll = setInterval(() => isStopped() && giveUp("stopped", "stopped"), STOP_POLL_MS);
  try {
    for (;;) {
      const response = await exchange(new URL(url), request, abort, () => void stall.refresh());
      if (response !== null) return response;
      abort.signal.throwIfAborted();
    }
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    throw UNTRUSTED.test(code ?? "") ? new BucketFetchError("untrusted", message) : error;
  } finally {
    clearTimeout(stall);
    clearInterval(poll);
  }
}

/**
 * Resolves with null if Node has discarded the connection before it sent anything. It does so with a connection that
 * has unread bytes, and in a new tunnel those can be the bucket's part of the TLS handshake.
 */
function exchange(
  url: URL,
  request: BucketRequest,
  abort: AbortController,
  onProgress: () => void,
): Promise<Response | null> {
  const { body } = request;
  return new Promise((resolve, reject) => {
    const call = begin(url, request);
    const onAbort = (): void => {
      reject(abort.signal.reason);
      call.destroy();
    };
    abort.signal.addEventListener("abort", onAbort);
    call.on("error", (error) => {
      abort.signal.removeEventListener("abort", onAbort);
      if (call.socket === null && error.message === "socket hang up") resolve(null);
      else reject(error);
    });
    // The agent would pass a refusal on as the bucket's response.
    call.on("proxyConnect", ({ statusCode: status }: { readonly statusCode: number }) => {
      if (status === 200) return;
      const message = `the proxy has responded with the status ${status}`;
      abort.abort(
        isTransient(status) ? new Error(message) : new BucketFetchError("proxy-refused", message),
      );
    });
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
}

function begin(target: URL, request: BucketRequest): ClientRequest {
  const { method, body, authorities } = request;
  const trust = authorities === null ? {} : { ca: authorities };
  const headers = {
    ...Object.fromEntries(request.headers),
    host: target.host,
    ...(body && { "content-length": `${body.length}` }),
  };
  const options = { method, headers, ...trust };
  if (request.proxy === null) return send(target, { ...options, agent: agentFor(target) });
  const proxy = new URL(request.proxy);
  if (target.protocol === "https:")
    return send(target, { ...options, agent: tunnelAgentFor(proxy, trust, request.stallMs) });
  return send(proxy, {
    ...options,
    path: target.href,
    headers: { ...headers, ...authorizationFor(proxy) },
    // The proxy's certificate is checked against its own name, and not against the `host` header.
    servername: serverNameOf(proxy),
    agent: agentFor(proxy),
  });
}

function send(url: URL, options: object): ClientRequest {
  const address = url.origin + url.pathname + url.search;
  return (url.protocol === "https:" ? requestHttps : requestHttp)(address, options);
}

/** The global agents are not used, because a runtime may apply the proxy variables to them. */
function agentFor({ protocol }: URL): Agent {
  const Direct = protocol === "https:" ? SecureAgent : Agent;
  return agents.getOrInsertComputed(protocol, () => new Direct(KEEP_ALIVE));
}

/** The runtimes' own `proxyEnv` cannot trust a private CA for the connection to the proxy. */
function tunnelAgentFor(proxy: URL, trust: { readonly ca?: string }, stallMs: number): Agent {
  return agents.getOrInsertComputed(JSON.stringify([proxy, trust, stallMs]), () => {
    // The password stays out of the URL, which the agent logs if DEBUG is set.
    const headers = authorizationFor(proxy);
    const agent = new HttpsProxyAgent(proxy.origin, { ...KEEP_ALIVE, ...trust, headers });
    // Otherwise the timeout of idle connections would also limit the wait for a tunnel.
    agent.connectOpts.timeout = stallMs;
    return agent;
  });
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

function authorizationFor({ username, password }: URL): Record<string, string> {
  const user = percentDecoded(`${username}:${password}`);
  return user === ":" ? {} : { "proxy-authorization": `Basic ${Buffer.from(user).toBase64()}` };
}

/** TLS must not send an IP address as the server's name. */
function serverNameOf({ hostname }: URL): string {
  return isIP(hostname.replace(/^\[|\]$/g, "")) === 0 ? hostname : "";
}

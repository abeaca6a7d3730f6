/** A server on loopback with the read routes of Cloudflare's KV API. Every other page of its listing is empty. */
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";

export const API_TOKEN = "token-of-the-source";
const BASE = "/client/v4/accounts/account/storage/kv/namespaces/namespace";
const PAGE_KEYS = 2;

export interface KvPair {
  readonly name: string;
  /** Null for a key that is deleted after it is listed. */
  readonly value: string | Uint8Array | null;
  /** True for a key that exists, although the route for a single value answers 404. */
  readonly isHidden?: boolean;
  readonly expiration?: number;
  readonly metadata?: unknown;
}

export interface WorkersKvServer {
  readonly url: string;
  /** Paths are relative to the namespace. */
  readonly requests: { readonly path: string; readonly headers: string }[];
  /** Runs first, and returns something truthy if it has responded. */
  intercept: (path: string, response: ServerResponse) => unknown;
  close(): void;
}

/** An import lists with a prefix only after it has read the values, so deleted keys are gone by then. */
function listing(all: readonly KvPair[], query: URLSearchParams): object {
  const prefix = query.get("prefix");
  const pairs = all.filter(
    ({ name, value }) => prefix === null || (name.startsWith(prefix) && value !== null),
  );
  const page = query.get("cursor")?.match(/\+/g)?.length ?? 0;
  const end = Math.ceil(page / 2) * PAGE_KEYS;
  const listed = page % 2 === 0 ? [] : pairs.slice(end - PAGE_KEYS, end);
  return {
    result: listed.map(({ name, expiration, metadata }) => ({ name, expiration, metadata })),
    result_info: { cursor: end < pairs.length ? "+".repeat(page + 1) : "" },
  };
}

export async function startWorkersKv(pairs: readonly KvPair[]): Promise<WorkersKvServer> {
  const find = (key: string) => pairs.find(({ name }) => name === key)?.value ?? null;
  const server = createServer((request, response) => {
    const path = (request.url ?? "").replace(BASE, "");
    const { authorization } = request.headers;
    const send = (body: object) => response.end(JSON.stringify({ success: true, ...body }));
    const refuse = (status: number, code: number, message: string) =>
      response
        .writeHead(status)
        .end(JSON.stringify({ success: false, errors: [{ code, message }] }));
    source.requests.push({ path, headers: JSON.stringify(request.headers) });
    if (source.intercept(path, response)) return;
    if (authorization !== `Bearer ${API_TOKEN}`) refuse(403, 10000, `Invalid: ${authorization}`);
    else if (path.startsWith("/keys?")) {
      send(listing(pairs, new URLSearchParams(path.slice("/keys".length))));
    } else if (path.startsWith("/values/")) {
      const key = decodeURIComponent(path.slice("/values/".length));
      const value = find(key);
      if (value === null || pairs.some(({ name, isHidden }) => isHidden && name === key))
        refuse(404, 10009, "key not found");
      else response.end(value);
    } else if (path === "/bulk/get") {
      void json(request).then((body) => {
        const texts = (body as { keys: string[] }).keys.map((key) => {
          const value = find(key);
          return [key, value && Buffer.from(value).toString()];
        });
        send({ result: { values: Object.fromEntries(texts) } });
      });
    } else refuse(404, 10013, "namespace not found");
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const source: WorkersKvServer = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/client/v4`,
    requests: [],
    intercept: () => false,
    close: () => {
      server.closeAllConnections();
      server.close();
    },
  };
  return source;
}

/** Namespaces and loopback servers for the adapters' checks. */
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "../../../../src/client/client.ts";
import { cluster } from "../harness.ts";

const { url, urls, liveUrls, token } = cluster();
export const NODES = [0, 1, 2] as const;
export const HOUR_MS = 3_600_000;

/** Makes a namespace. The result gives an adapter's options that prefer one node. Node 2 may be down. */
export async function namespaceOf(kind: "plain" | "atomic") {
  const namespace = `adapters-${randomUUID()}`;
  const target = `/v1/namespaces/${namespace}`;
  await createClient({ endpoints: url, token }).send({
    method: "PUT",
    target,
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ kind }),
    repeatable: true,
    accept: [200, 201],
  });
  const headers = { authorization: `Bearer ${token}` };
  for (const live of liveUrls)
    await until(async () => (await fetch(live + target, { headers })).ok);
  return (node: number) => ({
    endpoints: [...urls.slice(node), ...urls.slice(0, node)],
    token,
    namespace,
    timeoutMs: 50_000,
  });
}

/** Returns the server's URL. It ends with the process. */
export async function serve(listener: RequestListener): Promise<string> {
  const server = createServer({ keepAliveTimeout: HOUR_MS }, listener).listen(0, "127.0.0.1");
  await once(server, "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** An adapter's options for a cluster that breaks every connection. */
export async function outage() {
  return { endpoints: await serve((request) => request.socket.destroy()), retries: 0 };
}

export async function until(holds: () => unknown): Promise<void> {
  while (!(await holds())) await sleep(20);
}

export function cookieOf(response: Response): { headers: { cookie: string } } {
  const pairs = response.headers.getSetCookie().map((line) => line.split(";")[0]);
  return { headers: { cookie: pairs.join("; ") } };
}

/** Sends 40 requests to each of the three, all at once, and counts their statuses. */
export async function burst<App>(
  apps: readonly App[],
  send: (app: App) => Response | Promise<Response>,
): Promise<Record<number, number>> {
  const requests = Array.from({ length: 40 }, () => apps.map((app) => send(app))).flat();
  const counts: Record<number, number> = {};
  for (const { status } of await Promise.all(requests)) counts[status] = (counts[status] ?? 0) + 1;
  return counts;
}

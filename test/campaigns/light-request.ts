/** Requests over node:http. With `fetch`, the load would take as much processor time as the node that serves it. */
import { Agent, request } from "node:http";

/** Longer than any deadline of a node, so a timeout means that the node never responded. */
const TIMEOUT_MS = 45_000;
const agent = new Agent({ keepAlive: true });

export interface LightReply {
  readonly status: number;
  readonly body: Buffer;
}

/** A put if there is a body, else a get. @throws TypeError, as `fetch` does, if the connection fails. */
export function askLightly(url: string, body?: string | Uint8Array): Promise<LightReply> {
  const method = body === undefined ? "GET" : "PUT";
  return new Promise((resolve, reject) => {
    const fail = (cause: Error): void => reject(new TypeError(`${method} ${url}`, { cause }));
    const sent = request(url, { method, agent, timeout: TIMEOUT_MS }, (response) => {
      const chunks: Buffer[] = [];
      response.on("data", (chunk: Buffer) => chunks.push(chunk));
      response.on("error", fail);
      response.on("end", () => {
        resolve({ status: response.statusCode ?? 0, body: Buffer.concat(chunks) });
      });
    });
    sent.on("error", fail);
    sent.on("timeout", () => {
      reject(new Error(`${method} ${url}: no response within ${TIMEOUT_MS} ms`));
      sent.destroy();
    });
    sent.end(body);
  });
}

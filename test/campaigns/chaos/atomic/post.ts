/** A POST without a body. With Node's fetch, the sender would need more CPU than the six nodes. */
import { type Agent, type OutgoingHttpHeaders, request } from "node:http";

export interface Posted {
  /** 0 means no response. */
  readonly status: number;
  readonly body: string;
}

export const NO_RESPONSE: Posted = { status: 0, body: "" };

export function post(
  url: string,
  headers: OutgoingHttpHeaders,
  agent: Agent,
  timeout: number,
): Promise<Posted> {
  return new Promise((resolve) => {
    const sent = request(url, { method: "POST", headers, agent, timeout }, (response) => {
      let body = "";
      response.on("data", (chunk) => {
        body += chunk;
      });
      response.on("end", () => resolve({ status: response.statusCode ?? 0, body }));
      response.on("error", () => resolve(NO_RESPONSE));
    });
    sent.on("timeout", () => sent.destroy(new Error("timed out")));
    sent.on("error", () => resolve(NO_RESPONSE));
    sent.end();
  });
}

/**
 * Whether a fault explains it. A node that has come back empty does not know the namespace yet, and responds 404. One
 * that is stopping closes its connections with 408.
 */
export function isOutage({ status }: Posted): boolean {
  return status === 0 || status === 404 || status === 408 || status > 500;
}

/** Turns a response of node:http into that of `fetch`. */
import type { IncomingMessage } from "node:http";

/** Resolves once the whole body has arrived, and rejects if it is cut off. */
export async function wholeResponse(response: IncomingMessage): Promise<Response> {
  const chunks: Uint8Array[] = [];
  await new Promise((resolve, reject) => {
    response.on("data", (chunk: Uint8Array) => chunks.push(chunk));
    response.on("error", reject);
    response.on("end", resolve);
  });
  const headers = Object.entries(response.headersDistinct).flatMap(([name, values = []]) =>
    values.map((value): [string, string] => [name, value]),
  );
  const bytes = new Uint8Array(Buffer.concat(chunks));
  return new Response(bytes.length === 0 ? null : bytes, {
    status: response.statusCode ?? 0,
    headers,
  });
}

/** Learns whether a value exists, and how large it is, from a request for its first byte. */

import { keyPath, withQuery } from "../../client/contract/wire.ts";
import { readGetResponse } from "../../client/encoding/responses.ts";
import type { Requester } from "../../client/transport/request.ts";
import { manifestIn } from "./chunks.ts";
import type { Connection } from "./connection.ts";

export interface Stat {
  /** In bytes. */
  readonly size: number;
  /** Unix seconds; null for never. */
  readonly expires: number | null;
  readonly metadata: unknown;
}

/**
 * Not HEAD, whose 404 cannot tell a missing key from a missing namespace. Returns `unknown` for a manifest, an empty
 * value, and if a browser hides the header with the size.
 */
export async function probe(
  { client, namespace }: Connection,
  name: string,
): Promise<Stat | undefined | "unknown"> {
  const key = client.prefix + name;
  const response = await (client as Pick<Requester, "send">).send({
    method: "GET",
    target: withQuery(keyPath(namespace, key), { conflict: "latest" }),
    headers: { range: "bytes=0-0" },
    repeatable: true,
    kind: "lookup",
    reads: { namespace, keys: [key] },
    fresh: true,
    accept: [200, 206, 404, 416],
  });
  if (response.status === 416) return "unknown";
  const got = readGetResponse(response, "value", name);
  if (got.status !== "found") return undefined;
  const size =
    response.status === 206
      ? Number(response.headers.get("content-range")?.split("/")[1])
      : response.body.length;
  const { metadata, expires } = got.value;
  return size > 0 && !manifestIn(metadata) ? { size, expires, metadata } : "unknown";
}

/** Finds responses that HTTP takes for sound, although a proxy has cut them or mixed them up. */
import { ECHO, SIZE } from "../contract/wire.ts";
import type { Outgoing } from "./request.ts";

let requests = 0;

/**
 * A proxy that ends a body by closing its connection can cut it without an error. JSON shows that by itself, so only a
 * raw value comes with its size. Undefined if `bytes`, the length after decompression, is right or cannot be checked.
 */
export function sizeErrorOf(headers: Headers, bytes: number): Error | undefined {
  const size = headers.get(SIZE);
  if (size === null || Number(size) === bytes) return undefined;
  return new Error(`the response was cut or altered: its size is ${bytes} instead of ${size}`);
}

/**
 * A value for the header Gyre-Echo, which a node copies into its response. That of a get depends only on the target
 * (FNV-1a), so that a cached response matches too.
 */
export function echoFor({ method, target }: Outgoing): string {
  if (method !== "GET") return `n${++requests}`;
  let hash = 0x811c9dc5;
  for (let i = 0; i < target.length; i++) hash = Math.imul(hash ^ target.charCodeAt(i), 0x01000193);
  return (hash >>> 0).toString(36);
}

/** If a proxy sends a response twice, the runtime may take the copy for the response to its next request. */
export function echoErrorOf(headers: Headers, sent: string | undefined): Error | undefined {
  if (sent === undefined || (headers.get(ECHO) ?? sent) === sent) return undefined;
  return new Error("the response belongs to another request");
}

import type { Writable } from "node:stream";

const CHUNK = new Uint8Array(1024 * 1024).fill(0x20);

/** Writes spaces as fast as they are read, until the reader disconnects. */
export function writeEndlessly(to: Writable): true {
  const write = (): void => {
    if (!to.destroyed && to.write(CHUNK)) setImmediate(write);
  };
  to.on("drain", write).on("error", () => undefined);
  write();
  return true;
}

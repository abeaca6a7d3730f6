/** A Unix socket that serves nothing. It listens only to show that its process lives. */
import { createServer } from "node:net";

export interface HeldSocket {
  close(): void;
}

/** The part of Deno used here, declared so that this file compiles without Deno's types. */
interface DenoApi {
  listen(options: { readonly transport: "unix"; readonly path: string }): HeldSocket;
}

/** A path that starts with a zero byte is an abstract name. @throws Error, with the code EADDRINUSE if it is taken. */
export async function holdSocket(path: string): Promise<HeldSocket> {
  const { Deno } = globalThis as { readonly Deno?: DenoApi };
  // Child processes inherit the Unix sockets of Deno's node:net, so a member would keep a dead supervisor's lock.
  if (Deno !== undefined) return Deno.listen({ transport: "unix", path });
  const server = createServer((socket) => socket.destroy()).unref();
  // Later errors, of accepting, are ignored.
  await new Promise<void>((resolve, reject) => server.on("error", reject).listen(path, resolve));
  return server;
}

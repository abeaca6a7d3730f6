/** `--session FILE`: keeps one session across several commands. */
import type { GyreClient } from "../../client/client.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { type ConnectionFlags, connect } from "../../program/remote/connection.ts";
import { type FlagsOf, valueFlag } from "./arguments.ts";

export const SESSION_ARG = {
  session: valueFlag(
    "FILE",
    "Resume or start the session in this file: never read older data than it has seen",
  ),
} as const;

/** Runs `act` with the client or, if a file is named, with the session in that file, and saves the session. */
export async function withSession<T>(
  platform: Platform,
  client: GyreClient,
  path: string | undefined,
  act: (client: GyreClient) => Promise<T>,
): Promise<T> {
  if (path === undefined) return await act(client);
  const before = (await platform.files.readText(path))?.trim();
  const session = client.session(before === "" ? undefined : before);
  try {
    return await act(session);
  } finally {
    const { token } = session;
    // Save after a failure too: the session has seen whatever happened before it.
    if (token !== null && token !== before) await platform.files.writeText(path, `${token}\n`);
  }
}

/** Connects, and continues as `withSession`. */
export async function withClient<T>(
  platform: Platform,
  flags: ConnectionFlags & FlagsOf<typeof SESSION_ARG>,
  act: (client: GyreClient) => Promise<T>,
): Promise<T> {
  return await withSession(platform, await connect(platform, flags), flags.session, act);
}

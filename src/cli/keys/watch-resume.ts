/** `--resume FILE`: keeps the id of a watch's last `sync` from one run to the next. */
import { GyreError } from "../../client/errors.ts";
import { type CliError, usageError } from "../kit/errors.ts";
import { checkPath } from "../kit/paths.ts";
import type { Platform } from "../kit/platform.ts";

/** Base64url that fits a header. Only a node can check the rest. */
const ID_FORM = /^[\w-]{1,10000}$/;

/** Undefined if there is no file yet. @throws CliError (usage), because starting over would hide missed changes. */
export async function readPosition(platform: Platform, path: string): Promise<string | undefined> {
  await checkPath(platform, "--resume", path);
  const id = (await platform.files.readText(path))?.trim();
  if (id === undefined || ID_FORM.test(id)) return id;
  throw damagedFile(path);
}

export function isRefusedPosition(error: unknown): boolean {
  return error instanceof GyreError && error.status === 400 && error.message.includes("event id");
}

export function damagedFile(path: string, cause?: unknown): CliError {
  return usageError(
    `Cannot resume from ${path}: it is damaged, or \`gyre watch\` did not write it. To start over, delete it or name a new file`,
    cause,
  );
}

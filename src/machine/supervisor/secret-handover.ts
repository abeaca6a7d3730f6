/**
 * A supervisor reads the cluster secret file once, and writes it to each member's standard input as one line of hex. A
 * member that is restarted thus has the secrets of the others, whatever has become of the file. An argument or a
 * variable would show them to other processes.
 */
import { bytesToHex, hexToBytes } from "../../core/base/bytes.ts";
import type { Files } from "../../env/files.ts";
import type { Platform } from "../../program/platform/platform.ts";
import type { MemberStart } from "../../program/platform/supervision.ts";

/** Announces the line. After an upgrade on disk, a member's supervisor may be of a version that sends none. */
const ANNOUNCEMENT = "GYRE_MEMBER_READS_SECRETS";

export type Handover = Pick<MemberStart, "variables" | "input">;

/** Adds the file's content to `variables`. If it cannot be read, the members try, and report why as a node does. */
export function withSecrets(
  variables: MemberStart["variables"],
  files: Pick<Files, "read">,
  path: string | null,
): Handover {
  try {
    const content = path === null ? undefined : files.read(path);
    if (content === undefined) return { variables };
    return { variables: { ...variables, [ANNOUNCEMENT]: "1" }, input: `${bytesToHex(content)}\n` };
  } catch {
    return { variables };
  }
}

/** For a member. Undefined if it must read the file itself. `firstLine` is null if the input has ended without one. */
export async function receiveSecrets(
  environment: Platform["environment"],
  firstLine: Promise<string | null>,
): Promise<Uint8Array | undefined> {
  const line = environment[ANNOUNCEMENT] === "1" ? await firstLine : null;
  return line === null ? undefined : hexToBytes(line);
}

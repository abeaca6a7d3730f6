/**
 * The manifest of a machine's backup. The backup holds an ordinary node backup in `members/i` for each member, member 0
 * included. The manifest is written last, so a directory without one is not a complete backup:
 *
 *     {"check": "1c291ca3", "format": 3, "machine": {"version": 1, "label": "m-5f0c9a1e", "cores": 1},
 *      "members": [{"stripe": 0, "sha256": "9f86..."}]}
 *
 * `machine` is the content of `machine.json`, and `sha256` that of the member's manifest. Versions without `--cores`
 * refuse the format, rather than restore a part.
 */
import * as z from "zod";
import { CORES_MAX } from "../config/config-cores.ts";
import { utf8Decode } from "../core/base/bytes.ts";
import { orNull } from "../core/base/or-null.ts";
import { encodeChecked, verifyCheck } from "../storage/directory/manifest-check.ts";
import { decodeMachine, encodeMachine, type MachineRecord } from "./machine-directory.ts";

/** It follows those of a node's manifest, which has the same file name. */
const FORMAT = 3;

export interface MachineManifest {
  readonly machine: MachineRecord;
  /** In the order of their stripes, from 0. */
  readonly members: readonly { readonly stripe: number; readonly sha256: string }[];
}

const MEMBER = z.object({ stripe: z.number().int().min(0).lt(CORES_MAX), sha256: z.string() });
const MANIFEST = z.object({ machine: z.unknown(), members: z.array(MEMBER).min(1) });

export function memberBackupPath(backup: string, stripe: number): string {
  return `${backup}/members/${stripe}`;
}

export function encodeMachineManifest({ machine, members }: MachineManifest): Uint8Array {
  return encodeChecked({ format: FORMAT, machine: JSON.parse(encodeMachine(machine)), members });
}

/** Null for any other manifest. @throws Error if it is a machine's, and damaged. */
export function decodeMachineManifest(bytes: Uint8Array): MachineManifest | null {
  const fields = orNull((): { format?: unknown } | null => JSON.parse(utf8Decode(bytes)));
  if (fields?.format !== FORMAT) return null;
  verifyCheck(fields, ["format", "machine", "members"]);
  const { data } = MANIFEST.safeParse(fields);
  const machine = orNull(() => decodeMachine("", JSON.stringify(data?.machine)));
  if (data === undefined || machine === null) {
    throw new TypeError("expected a machine, and a list of its members");
  }
  return { machine, members: data.members };
}

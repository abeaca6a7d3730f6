/** The options of a machine that runs one member on each of several cores (docs/operations/cores.md). */
import * as z from "zod";
import { option, switchOption } from "./config-option.ts";
import { text, wholeNumber } from "./config-values.ts";

/** The most members of one machine. `--cores all` uses no more. */
export const CORES_MAX = 64;

/** What the manual tells operators to give each member. */
const MEMBER_MEMORY_BYTES = 600 * 1024 * 1024;

/** What `--cores all` means with these resources. At least 1. */
export function coresForAll(cores: number, memoryBytes: number): number {
  return Math.max(1, Math.min(cores, Math.floor(memoryBytes / MEMBER_MEMORY_BYTES), CORES_MAX));
}

export const CORES_OPTIONS = {
  cores: option({
    schema: z.union([z.literal("all"), wholeNumber(1, CORES_MAX)]),
    want: `a whole number from 1 to ${CORES_MAX}, or all`,
    hint: "N",
    help: "Run N members as processes behind one address, or one for each core with all (default: one process, without a supervisor)",
    fallback: null,
  }),
  memberPortStep: option({
    schema: wholeNumber(1, 65_534),
    want: "a whole number from 1 to 65534",
    hint: "N",
    help: "With --cores, the distance between the ports of one member and those of the next",
    fallback: "100",
  }),
} as const;

/** What a supervisor tells each of its members, besides `--cores` and `--machine`. */
export const MEMBER_OPTIONS = {
  memberIndex: option({
    schema: wholeNumber(0, CORES_MAX - 1),
    want: `a whole number from 0 to ${CORES_MAX - 1}`,
    hint: "N",
    help: "Run as this member of a machine, and not as its supervisor",
    fallback: null,
    internal: true,
  }),
  memberCount: option({
    schema: wholeNumber(1, CORES_MAX),
    want: `a whole number from 1 to ${CORES_MAX}`,
    hint: "N",
    help: "Number of the machine's members, with those that still drain (default: --cores)",
    fallback: null,
    internal: true,
  }),
  memberChannel: option({
    schema: text,
    want: "a directory",
    hint: "DIR",
    help: "Private directory for the sockets between the members",
    fallback: null,
    internal: true,
  }),
  memberLeaves: {
    ...switchOption("This member was told to leave, because --cores was lowered"),
    internal: true,
  },
} as const;

/** The schema of a namespace's owners, for clients that route. */
import * as z from "zod";
import { list, primitives } from "./primitives.ts";

export function ownerSchemas({ text, int } = primitives()) {
  return {
    Owners: z.object({
      clusterId: text,
      layout: int.describe("The layout's version. Send it as Gyre-Layout to learn of a newer one."),
      namespaceId: int.describe("Part of each key's hash."),
      partitionKey: z.object({ delimiter: text, depth: int }).nullable(),
      partitions: int,
      url: text.describe("The advertised address of the responding node, or of its machine."),
      members: list({
        url: text.describe("Reaches this member alone."),
        machineUrl: text.optional().describe("The address that it shares under `--cores`."),
      }),
      width: int.describe("The number of entries for each partition."),
      owners: text.describe(
        "Base64 of `width` entries for each partition, nearest first. An entry is a position in `members`, from 1, or 0 for none. It has one byte, or two (big-endian) if there are over 255 members.",
      ),
    }),
  };
}

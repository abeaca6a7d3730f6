/** The schemas of one node: its backups, quarantined rows, reaping, restore, disk and links. */
import * as z from "zod";
import { quarantineDropBody } from "./admin-bodies.ts";
import { list, optional, primitives } from "./primitives.ts";

function quarantineSchemas({ text, int, flag } = primitives()) {
  const value = text.meta({ contentEncoding: "base64" });
  const sibling = {
    stamp: int.describe("Microseconds since 1970. For an atomic key, its ballot."),
    deleted: flag,
    value,
    contentType: text,
    metadata: text.describe("JSON text, or empty."),
    expiresAtMs: int.describe("0 for never."),
  };
  return {
    Quarantine: z.object({
      rows: list({ namespaceId: int, key: text, siblings: list(sibling) }),
      cursor: text.nullable(),
    }),
    QuarantineRows: z.object({
      node: text,
      rows: list({
        id: text.describe("Names this version of the row, for a drop."),
        sequence: int.describe("Higher for a row that this node quarantined later."),
        namespaceId: int,
        key: text.nullable().describe("Null if damage has made it unreadable."),
        damaged: flag.describe("A damaged row has no siblings."),
        siblings: list({ ...sibling, value: value.optional(), valueBytes: int }),
      }),
      cursor: text.nullable().describe("Null on the last page. Earlier pages may be empty."),
    }),
    QuarantineDropRequest: quarantineDropBody(),
    QuarantineDrop: z.object({
      dropped: int.describe("Rows that are gone or have changed since the list do not count."),
    }),
  };
}

export function nodeSchemas({ text, int, flag } = primitives()) {
  return {
    ...quarantineSchemas(),
    Backup: z.object({
      path: text,
      ...optional({ gyre: text.describe("The node's version."), nodeId: text, clusterId: text }),
      ...optional({ createdAtMs: int, boots: int, sequence: int, rows: int }),
      files: list({ name: text, bytes: int, sha256: text }).optional(),
      values: z
        .object({ count: int, bytes: int })
        .optional()
        .describe("Large values, stored in separate files. Absent if there are none."),
      holdings: z
        .object({
          layoutVersion: int,
          isRebalancing: flag,
          members: z.array(text),
          shards: int,
          held: shardList(),
          incomplete: shardList(),
          ownedByMachine: shardList()
            .optional()
            .describe("Of one member of a machine: the shards of all its members."),
        })
        .optional()
        .describe("The shards in the backup. Absent if the node has not joined a cluster."),
      machine: text.optional().describe("The label of a machine that runs with `--cores`."),
      members: z
        .array(z.looseObject({ stripe: int, nodeId: text, rows: int }))
        .optional()
        .describe(
          "The backups of its members, each with the fields of a node's. `rows`, `files`, `values` and `holdings` then cover all of them.",
        ),
    }),
    AcceptedGaps: z.object({
      accepted: shardList().describe("The gaps of a restore."),
      outdated: z
        .array(text)
        .optional()
        .describe("The nodes that had gaps of an outdated database, if any."),
    }),
  };
}

function shardList({ text, int } = primitives()) {
  const partitions = z.record(z.string(), text).describe("By placement policy, such as 0-3,7.");
  return z.object({ count: int, partitions });
}

export function restore({ text } = primitives()) {
  return z
    .object({
      state: z.enum(["complete", "checking", "gaps"]),
      waitsFor: z.array(text),
      gaps: shardList(),
      namespaces: z.array(text),
    })
    .describe("The shards that no backup held, after a whole-cluster restore.");
}

export function outdated({ text, int, flag } = primitives()) {
  return z
    .object({
      shards: int,
      namespaces: z.array(text),
      otherPeerUrl: text.nullable().describe("Where another process ran as this node, if known."),
      wasOtherOutdated: flag.describe("That process was outdated itself."),
    })
    .describe("Present while its database is outdated, and has shards that it cannot rebuild.");
}

export function disk({ number, flag, text } = primitives()) {
  return z
    .object({
      fsyncMs: number.nullable().describe("A typical recent fsync. Null if there were too few."),
      peersFsyncMs: number
        .nullable()
        .describe("The median of its peers. Null if none has a figure."),
      isSlow: flag.describe("Far slower than its peers' disks, or very slow by itself."),
      bytes: number.optional().describe("Its size. Absent if unknown."),
      freeBytes: number.optional(),
      freeInodesPercent: number.nullable().optional().describe("Null if it has no known limit."),
      isReadBound: flag.optional().describe("Requests kept waiting for its reads lately."),
      isFull: flag.optional().describe("It has refused a write within the last five minutes."),
      isOutOfInodes: flag.optional().describe("No inode is free, so no file can be created."),
      fault: text.optional().describe("Why the node cannot use it. Absent while it works."),
      checkpointObstacle: text
        .optional()
        .describe("Why its checkpoints block it. Absent if they run on another thread."),
    })
    .describe("Absent for a node that is down.");
}

export function peerTls({ int, flag } = primitives()) {
  return z
    .object({
      expiresAtMs: int.describe(
        "When the first certificate in its chain expires. The end of the year 9999 with `--peer-tls auto` alone.",
      ),
      allowsPlain: flag,
      isReloadRefused: flag.describe(
        "The files on disk are unusable, so it would not start again.",
      ),
    })
    .nullable()
    .describe("Null without TLS between nodes. Absent like `disk`.");
}

export function https({ int, flag } = primitives()) {
  return z
    .object({
      expiresAtMs: int.describe("When its HTTPS certificate expires."),
      isReloadRefused: flag.describe("The files on disk are unusable, so it uses earlier ones."),
    })
    .describe("Absent without an HTTPS listener, and like `disk`.");
}

export function links({ text, int } = primitives()) {
  return z
    .object({
      cut: z.array(text).describe("Up to eight members that are up, but that it cannot reach."),
      cutCount: int.describe("The number of all such members."),
      unconfirmed: z
        .array(text)
        .describe("Up to two others that are down, have not responded yet, or failed a probe."),
      dropsLarge: z
        .array(text)
        .optional()
        .describe("Those of `cut` that only small packets reach, usually because of the MTU."),
    })
    .describe("Absent for a node that is down.");
}

export function reaping({ text, int } = primitives()) {
  return z.object({
    state: text,
    postponed: z
      .object({ by: text, sinceMs: int, reason: text })
      .nullable()
      .describe("The member that reaping waits for."),
    kept: z.record(text, int).describe("Records that were due but not reaped, counted by reason."),
    restoredRows: int,
    quarantinedRows: int,
  });
}

/** The fields that say why a member is not reached. */
export function whyUnreached({ text, flag } = primitives()) {
  return {
    unreachable: text.optional().describe("Why a running node cannot be reached by its peers"),
    refused: text
      .optional()
      .describe("Why a running member is refused: its version, secret or options do not fit."),
    dnsFailure: text
      .optional()
      .describe("Set if the responding node does not reach it, and cannot look up its name"),
    isAddressTaken: flag
      .optional()
      .describe("It is down, and a node outside this cluster responds at its peer address."),
  };
}

export function machineLabels({ text, int, flag } = primitives()) {
  return {
    machine: text.optional().describe("Its label in the layout. Absent for a machine of its own."),
    pendingMachine: text
      .nullable()
      .optional()
      .describe("Present while it runs with another label, or none, which waits for a plan."),
    ...optional({
      stripe: int.describe("With `--cores`: its number on its machine, from 0."),
      cores: int.describe("The `--cores` of its supervisor."),
      ownUrl: text.describe(
        "With `--cores`: its own client address. `url` is that of its machine.",
      ),
      knowsStripes: flag.describe("Always true."),
      host: text.describe("Its `--host-name`. Absent if it is down, or reports none."),
      lacksFullFsync: flag.describe("Present if its runtime cannot keep `--durability power`."),
    }),
  };
}

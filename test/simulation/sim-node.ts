/** One simulated node: what outlives its processes (disk, identity, boot counter), and its current process. */
import { decode } from "@msgpack/msgpack";
import { decodeLayout } from "../../src/cluster/layout/layout-codec.ts";
import { FormatError } from "../../src/core/base/errors.ts";
import {
  type ClusterId,
  type MachineId,
  type NodeId,
  parseNodeId,
} from "../../src/core/base/ids.ts";
import type { LayoutDocument } from "../../src/core/layout/layout.ts";
import { largeValueOf } from "../../src/core/records/large-value.ts";
import { decodeRecord } from "../../src/core/records/record-codec.ts";
import type { DiskRow } from "../../src/env/disk.ts";
import { type DiskImage, SimDisk } from "./sim-disk.ts";
import type { SimProcess } from "./sim-process.ts";
import { SimValueFiles, type ValueFilesImage } from "./sim-value-files.ts";

const ACTOR_BYTES = 16;

/** The files that a row refers to. Empty if the row cannot be decoded. */
export function largeNamesOf({ head, body }: Pick<DiskRow, "head" | "body">): string[] {
  try {
    return decodeRecord(head, body).siblings.flatMap((one) => largeValueOf(one)?.name ?? []);
  } catch (error) {
    if (error instanceof FormatError) return [];
    throw error;
  }
}

/** The meta row in which a database records this node's actor. */
export function generationMeta(node: SimNode): string {
  return `actor-of/${node.id}`;
}

/** Its nodes share a region and a wall clock, and faults/machine-faults.ts makes them fail together. */
export interface SimMachine {
  readonly index: number;
  readonly region: number;
  /** What its nodes get as `--machine`, once they are labelled. A machine with one node may have none. */
  readonly label: MachineId | undefined;
  /** The `--cores` of its supervisor, and each `--weight` that this has had. */
  readonly supervisor: { cores: number; readonly weights: number[] } | null;
  /** Including spare nodes, and those that are gone. */
  readonly nodes: SimNode[];
}

export class SimNode {
  readonly index: number;
  readonly id: NodeId;
  readonly machine: SimMachine;
  readonly region: number;
  readonly role: "storage" | "gateway";
  readonly disk: SimDisk;
  readonly valueFiles: SimValueFiles;
  clusterId: ClusterId | undefined;
  incarnation = 0;
  /** The database was lost, and no process has started since. */
  forgotten = false;
  /** The disk was rolled back to a snapshot, and a peer may still detect that. */
  isSetBack = false;
  /** It was rolled back after it had announced a later state. That may be in flight, or only in a peer's memory. */
  mayBeReported = false;
  /** A spare node starts when the operator adds it. A node that is gone never returns. */
  part: "spare" | "here" | "gone" = "here";
  /** Its `--weight`, or that of its supervisor. */
  weight = 1;
  /** The `--machine` of its next process. */
  label: MachineId | undefined;
  /** Its number among the members of its machine's supervisor. A spare node gets one when it is needed. */
  stripe: number | undefined;
  /** The `--join` addresses of its last process. */
  join: readonly string[] = [];
  process: SimProcess | null = null;
  readonly backups: { readonly rows: DiskImage; readonly files: ValueFilesImage }[] = [];
  /** The largest error that jumps have ever caused in its wall clock. */
  farthestMs = 0;
  rowsWritten = 0;
  /** While its disk is slow, how long an fsync takes at most. */
  slowSyncMs = 0;
  /** While this is set, its fsyncs hang until a schedule calls them. */
  heldSyncs: (() => void)[] | null = null;
  onJump: () => void = () => undefined;
  #jumpedMs = 0;

  /** `lazy`: its commits are not synced. */
  constructor(index: number, machine: SimMachine, role: "storage" | "gateway", lazy: boolean) {
    this.index = index;
    this.machine = machine;
    this.region = machine.region;
    this.role = role;
    this.disk = new SimDisk(lazy);
    this.valueFiles = new SimValueFiles(lazy);
    // Ids must not sort like indexes, because placement and tie-breaks go by id.
    const text = ((index * 0x9e3779b1) >>> 0).toString(16).padStart(8, "0");
    this.id = parseNodeId(text.repeat(3) + index.toString(16).padStart(8, "0"));
  }

  get alive(): boolean {
    return this.process?.alive === true;
  }

  /** What its supervisor tells its next process. Null if it runs without one. */
  get supervision(): { stripe: number; cores: number; weight: number } | null {
    const { stripe, label } = this;
    const { supervisor } = this.machine;
    if (supervisor === null || stripe === undefined || label === undefined) return null;
    const { cores } = supervisor;
    return { stripe, cores, weight: this.weight / cores };
  }

  /** True from the loss of its database until it has rebuilt from enough peers. */
  get rebuilding(): boolean {
    return this.forgotten || this.disk.meta("in-doubt") !== undefined;
  }

  /** The layout on its disk. */
  get layout(): LayoutDocument | undefined {
    const stored = this.disk.meta("layout/document");
    return stored === undefined ? undefined : decodeLayout(stored);
  }

  /** True if it may have lost its Paxos promises. It cannot vote until the layout after the one it recovered. */
  get abstains(): boolean {
    const through = this.disk.meta("layout/abstains");
    const document = this.disk.meta("layout/document");
    if (document === undefined || this.disk.meta("layout/recovering") !== undefined) return true;
    if (through === undefined) return false;
    return (decode(through) as number) > decodeLayout(document).version;
  }

  /** The generation that this node has recorded for `other` (src/replication/replica/actor-book.ts). */
  generationOf(other: SimNode): number {
    const entry = this.disk.meta(generationMeta(other));
    if (entry === undefined) return 0;
    const view = new DataView(entry.buffer, entry.byteOffset, entry.byteLength);
    return view.getUint32(ACTOR_BYTES) * 2 ** 32 + view.getUint32(ACTOR_BYTES + 4);
  }

  /** The sum of all jumps of the machine's wall clock. It persists across restarts. */
  get jumpedMs(): number {
    return this.#jumpedMs;
  }

  /** Sets the wall clock of its machine, and so of all nodes on that. */
  jump(byMs: number): void {
    for (const node of this.machine.nodes) node.#jump(byMs);
  }

  #jump(byMs: number): void {
    this.#jumpedMs += byMs;
    this.farthestMs = Math.max(this.farthestMs, Math.abs(this.#jumpedMs));
    this.process?.clock.jump(byMs);
    this.onJump();
  }

  /** True if a large value of the row is missing or damaged. */
  lacksValue(row: Pick<DiskRow, "head" | "body">): boolean {
    if (!this.valueFiles.wereUsed) return false;
    return largeNamesOf(row).some((name) => !this.valueFiles.isWhole(name));
  }

  rowOf(key: { readonly namespace: number; readonly bytes: Uint8Array }): DiskRow | undefined {
    return this.disk.row(key.namespace, key.bytes);
  }

  durableRowOf(key: Parameters<SimNode["rowOf"]>[0]): DiskRow | undefined {
    return this.disk.durableRow(key.namespace, key.bytes);
  }
}

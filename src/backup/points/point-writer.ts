/** Writes the entries of one restore point in parts, and then its catalog and its manifest. */
import * as z from "zod";
import { utf8Encode } from "../../core/base/bytes.ts";
import { CliError } from "../../program/platform/errors.ts";
import { NAMESPACE, TOKENS } from "../cluster/backup-files.ts";
import {
  manifestPath,
  PARTS_FOLDER,
  type Part,
  type Point,
  REPOSITORY_VERSION,
} from "../repository/point.ts";
import { inBatches, type Repository } from "../repository/repository.ts";

/** Before compression. A larger entry is a part of its own. */
const PART_BYTES = 8 * 1024 * 1024;

/** All that a point holds besides its entries. Gaps may name keys, so this is a part too. */
export const POINT_CATALOG = z.object({
  namespaces: z.array(NAMESPACE).readonly(),
  tokens: TOKENS.shape.tokens.readonly(),
  gaps: z.array(z.string()).readonly(),
});
export type PointCatalog = z.infer<typeof POINT_CATALOG>;

type Head = Pick<Point, "cluster" | "id" | "generation" | "parent" | "recipients" | "inventory">;
type Tail = Pick<
  Point,
  "startedAtMs" | "fullAtMs" | "forced" | "starts" | "positions" | "chainEntries"
>;

export class PointWriter {
  entries = 0;
  readonly #repository: Repository;
  readonly #head: Head;
  readonly #parts: Part[] = [];
  /** Entries are copied here, so that their pages become garbage at once. */
  readonly #pending = new Uint8Array(PART_BYTES);
  #pendingBytes = 0;
  /** From the attempt to write the manifest on, the point may be listed. */
  #mayBeListed = false;
  #hasStored = false;

  constructor(repository: Repository, head: Head) {
    this.#repository = repository;
    this.#head = head;
  }

  /** Each is an entry's line with its values. */
  async add(entries: readonly Uint8Array[]): Promise<void> {
    for (const bytes of entries) {
      this.entries++;
      if (this.#pendingBytes + bytes.length > PART_BYTES) await this.#flush();
      if (bytes.length > PART_BYTES) await this.#write(bytes);
      else {
        this.#pending.set(bytes, this.#pendingBytes);
        this.#pendingBytes += bytes.length;
      }
    }
  }

  /** @throws CliError if the repository has lost anything that the point needs meanwhile. */
  async finish(catalog: PointCatalog, tail: Tail, nowMs: () => number): Promise<Point> {
    const repository = this.#repository;
    await this.#flush();
    const content = utf8Encode(`${JSON.stringify(catalog, null, 2)}\n`);
    const catalogPart = await repository.writePart(this.#head, "catalog", content);
    this.#hasStored = true;
    const point: Point = {
      gyre: "restore point",
      version: REPOSITORY_VERSION,
      ...this.#head,
      ...tail,
      finishedAtMs: nowMs(),
      entries: this.entries,
      gaps: catalog.gaps.length,
      catalog: catalogPart,
      parts: this.#parts,
    };
    if ((await repository.cluster()) === undefined) repository.refuseIfVanished();
    const fault = await repository.faultyPart([point]);
    if (fault !== undefined) throw lost(fault);
    this.#mayBeListed = true;
    await repository.writeManifest(point);
    const { generation, parent } = point;
    const before = parent === null ? null : await repository.read({ generation, id: parent });
    if (before === null || before.point !== null) return point;
    await repository.store.remove(manifestPath(point));
    this.#mayBeListed = false;
    throw lost(before.isGone ? `its parent ${parent} was deleted meanwhile` : before.fault);
  }

  /** Deletes the parts of a point that will not be finished. Never throws: retention deletes what is left. */
  async discard(): Promise<void> {
    if (this.#mayBeListed || !this.#hasStored) return;
    const { store } = this.#repository;
    const folder = `${PARTS_FOLDER}/${this.#head.generation}`;
    const remove = async (): Promise<void> => {
      // A put that has failed may have stored its part all the same.
      const { objects } = await store.list(folder);
      const own = objects.filter((name) => name.startsWith(`${this.#head.id}.`));
      await inBatches(own, (name) => store.remove(`${folder}/${name}`));
      await store.removeFolder(folder);
    };
    await remove().catch(() => undefined);
  }

  async #flush(): Promise<void> {
    if (this.#pendingBytes > 0) await this.#write(this.#pending.subarray(0, this.#pendingBytes));
    this.#pendingBytes = 0;
  }

  async #write(content: Uint8Array): Promise<void> {
    const label = String(this.#parts.length + 1).padStart(6, "0");
    this.#parts.push(await this.#repository.writePart(this.#head, label, content));
    this.#hasStored = true;
  }
}

function lost(fault: string): CliError {
  return new CliError(
    `No restore point was added, because ${fault}. Is \`gyre prune\` or another backup with --keep running there?`,
  );
}

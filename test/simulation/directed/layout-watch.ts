/** The checkers `layouts` and `regions`. They compare messages and hints with the layouts stored on the disks. */
import { decodeLayout } from "../../../src/cluster/layout/layout-codec.ts";
import type { WireFields } from "../../../src/cluster/peers/wire/peer-channel.ts";
import { equalBytes } from "../../../src/core/base/bytes.ts";
import type { LayoutDocument } from "../../../src/core/layout/layout.ts";
import { isHintSideTable } from "../holdings.ts";
import { LAYOUT_META } from "../ring/ring-book.ts";
import type { World } from "../world.ts";
import type { Message } from "./traffic.ts";

/** The first field of these messages is the sender's layout version. */
const ABOUT_DATA = new Set<Message["kind"]>([
  "read",
  "write",
  "hint",
  "unitRows",
  "rowRun",
  "manyHeldRows",
]);

export class LayoutWatch {
  readonly #world: World;
  /** By version, as it was stored first. */
  readonly #decided = new Map<number, { bytes: Uint8Array; generation: number }>();
  /** By node: the layout that it stored last. */
  readonly #stored = new Map<number, LayoutDocument>();
  /** Requests that came to a node of a higher generation. */
  readonly #fenced = new WeakSet<WireFields>();

  constructor(world: World) {
    this.#world = world;
    const { ledger } = world;
    const { onNoted } = ledger;
    ledger.onNoted = (node, name) => {
      onNoted(node, name);
      if (name === LAYOUT_META) this.#judgeDocument(node);
    };
    ledger.onCommitted.push((node, _key, _context, sideTable) => {
      if (isHintSideTable(sideTable)) this.#judgeHint(node, sideTable);
    });
  }

  /** No node may use a layout that it has not stored, or execute a request of an older generation. */
  judge({ from, to, kind, fields, response }: Message): void {
    if (!ABOUT_DATA.has(kind)) return;
    const version = fields[0] as number;
    if (response === "done" && this.#fenced.has(fields)) {
      this.#world.violate("layouts", `node ${to} executes a ${kind} of an older generation`);
    }
    if (response !== null) return;
    if (version > (this.#stored.get(from)?.version ?? 0)) {
      this.#world.violate(
        "layouts",
        `node ${from} uses layout ${version}, which is not on its disk`,
      );
    }
    const generation = this.#decided.get(version)?.generation ?? 0;
    if (generation < (this.#stored.get(to)?.generation ?? 0)) this.#fenced.add(fields);
  }

  /** One version has one document. */
  #judgeDocument(node: number): void {
    const bytes = this.#world.node(node).disk.meta(LAYOUT_META);
    if (bytes === undefined) return;
    const document = decodeLayout(bytes);
    const { version, generation } = document;
    this.#stored.set(node, document);
    const first = this.#decided.get(version);
    if (first === undefined) this.#decided.set(version, { bytes, generation });
    else if (!equalBytes(first.bytes, bytes)) {
      this.#world.violate("layouts", `node ${node} stores a second layout of version ${version}`);
    }
  }

  /** Under a policy that names regions, a hint must be stored in the region of its intended owner. */
  #judgeHint(node: number, sideTable: string): void {
    const policy = this.#stored.get(node)?.policies["default"];
    if (policy === undefined || !("regions" in policy)) return;
    const owner = this.#world.nodes.find(({ id }) => sideTable.endsWith(id));
    if (owner?.region === this.#world.node(node).region) return;
    this.#world.violate(
      "regions",
      `node ${node} keeps a hint for ${owner?.index} of another region`,
    );
  }
}

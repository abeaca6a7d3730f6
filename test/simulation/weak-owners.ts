/**
 * A weak owner counts in quorums although it has lost an acknowledged write, and no node can detect that. The causes
 * are a power cut that undid unsynced commits, and an undetected rollback (set-backs.ts). Until the owner has the write
 * again, strict reads, lists and conditions on the key guarantee nothing.
 */
import { covers } from "../../src/core/records/context.ts";
import { decodeHead } from "../../src/core/records/record-codec.ts";
import type { Context } from "../../src/core/records/version.ts";
import type { Mint } from "./checkers/dot-reuse.ts";
import { heldAt, OWN_ROWS } from "./holdings.ts";
import type { KeyState } from "./key-state.ts";
import type { Ledger } from "./ledger.ts";
import type { SimNode } from "./sim-node.ts";

export class WeakOwners {
  /** Called instead for a key that is not plain. */
  onKindWeakened: (key: KeyState) => void = () => undefined;
  /** Keys of which an owner has had such a loss, even if only of writes that no client had acknowledged. */
  readonly everWeakened = new Set<KeyState>();
  readonly #ledger: Ledger;
  readonly #nodes: readonly SimNode[];
  readonly #nowMs: () => number;
  /** `node/key` of next owners that may have inherited a weak owner's loss. */
  readonly #heirs = new Set<string>();

  constructor(ledger: Ledger, nodes: readonly SimNode[], nowMs: () => number) {
    this.#ledger = ledger;
    this.#nodes = nodes;
    this.#nowMs = nowMs;
    ledger.onCommitted.push((node, key, context, sideTable) => {
      if (sideTable === OWN_ROWS && key.weakOwners.has(node)) this.#owe(node, key, context);
    });
  }

  /** Marks the owner as weak if its row lacks a write that it had. Returns true if it does. */
  weaken(node: number, key: KeyState): boolean {
    if (!key.owners.includes(node)) return false;
    this.everWeakened.add(key);
    if (key.kind !== "plain") this.onKindWeakened(key);
    this.#recheck(node, key);
    this.passOn(key);
    return key.weakOwners.has(node);
  }

  /** While the shard moves, the next owners copy from a weak owner and may lack the same writes. */
  passOn(key: KeyState): void {
    const [present = [], next = []] = key.moves.at(-1)?.writes ?? [];
    if (!present.some((owner) => key.weakOwners.has(owner))) return;
    for (const owner of next) {
      this.#heirs.add(`${owner}/${key.name}`);
      this.#recheck(owner, key);
    }
  }

  #recheck(node: number, key: KeyState): void {
    // A corrupt row must be fetched again. It is checked again at that commit.
    const isRotten = this.#ledger.rotten.has(`${node}/${key.name}`);
    const row = isRotten ? undefined : this.#nodes[node]?.rowOf(key);
    this.#owe(node, key, row === undefined ? [] : decodeHead(row.head).context);
  }

  /** `context` is that of the owner's row. */
  #owe(node: number, key: KeyState, context: Context): void {
    const held = heldAt(key, node);
    const isHeir = this.#heirs.has(`${node}/${key.name}`);
    const isOwed = (mint: Mint): boolean =>
      mint.durable &&
      (isHeir || held.some((holding) => covers(holding.context, mint.dot))) &&
      !this.#isSettled(key, mint, context);
    if ([...key.dots.mints].some(isOwed)) key.weakOwners.add(node);
    else if (key.weakOwners.delete(node)) key.weakUntilMs = this.#nowMs();
  }

  /** True if the owner has any dot of the write, or if no majority has acknowledged it or ever will. */
  #isSettled(key: KeyState, mint: Mint, context: Context): boolean {
    const op = this.#ledger.op(mint.op);
    if (op.status !== "pending" && !key.strong.includes(op)) return true;
    if (key.forgotten.has(mint)) return true;
    return (key.mintsOf.get(op.id) ?? []).some(({ dot }) => covers(context, dot));
  }
}

/** Lists one page of keys, and then reads their values as a batch that is a part of the list. */
import { VALUES_PAGE_BYTES } from "../core/base/limits.ts";
import type { Session } from "../core/records/session.ts";
import type { ListedKey } from "../replication/replica/requests.ts";
import { type ItemOutcome, runBatch } from "./batch.ts";
import type { Running } from "./entry.ts";
import type { ListInput } from "./inputs.ts";
import { listPage } from "./list.ts";
import type { ListOperation } from "./operation.ts";
import type { Read } from "./outcomes.ts";
import type { ServiceParts } from "./parts.ts";
import { Refusal } from "./refusal.ts";

export interface ValueRenderer<Item> {
  /** A key without its value, which is too large for the page. */
  key(key: ListedKey): Item;
  /** Called as each read ends, so that its value can be opened in time. The read has found a value. */
  value(key: ListedKey, read: Read): Item;
  /** The page has failed, so these will not be sent. */
  discard(items: readonly Item[]): void;
}

export interface ValuePage<Item> {
  readonly kind: "page";
  readonly items: readonly Item[];
  /** Sealed; null after the last page. */
  readonly cursor: string | null;
  readonly session: Session | null;
}

/** Fails as a whole if one value cannot be read: leaving it out would claim that it was deleted. @throws Refusal */
export async function listValues<Item>(
  parts: ServiceParts,
  running: Running<ListOperation>,
  input: ListInput,
  renderer: ValueRenderer<Item>,
): Promise<ValuePage<Item>> {
  const { clock } = parts.env;
  const startMs = clock.monotonicMs() - running.waitedMs;
  const page = await listPage(parts, running, input);
  const keys = page.keys.slice(0, running.chargeUpTo(countThatFits(page.keys)));
  const last = keys.at(-1);
  const tooLarge = last !== undefined && last.valueBytes > VALUES_PAGE_BYTES ? last : null;
  const operations = keys
    .filter((key) => key !== tooLarge)
    .map(({ name }) => ({ kind: "get", key: name }) as const);
  const source = {
    // A weaker read than the list could miss a listed key.
    reads: {
      consistency: input.consistency ?? "quorum",
      sloppy: false,
      conflict: input.conflict ?? null,
    },
    receive: () => Promise.resolve({ operations, bytes: 0 }),
    valueCost: () => 0,
    render: renderWithin(renderer),
  };
  const { namespace, permit, client } = running.operation;
  const batch = {
    namespace,
    session: input.session ?? null,
    isGone: () => client.isGone?.() === true,
    open: () => source,
  };
  const waitedMs = Math.ceil(clock.monotonicMs() - startMs);
  const { results, session } = await runBatch(parts, running, permit, batch, waitedMs);
  const items = results.filter((one): one is Item => one !== null && !(one instanceof Refusal));
  const refusal = results.find((one) => one instanceof Refusal);
  if (refusal !== undefined) {
    renderer.discard(items);
    throw refusal;
  }
  if (tooLarge !== null) items.push(renderer.key(tooLarge));
  const isCut = last !== undefined && keys.length < page.keys.length;
  return {
    kind: "page",
    items,
    cursor: isCut ? page.cursorAfter(last.name) : page.cursor,
    session,
  };
}

/** A value that fits no page ends its page, so that a client that fetches it holds only one such value at a time. */
function countThatFits(keys: readonly ListedKey[]): number {
  let bytes = 0;
  for (const [index, { valueBytes }] of keys.entries()) {
    bytes += valueBytes;
    if (valueBytes > VALUES_PAGE_BYTES) return index + 1;
    if (bytes > VALUES_PAGE_BYTES) return index;
  }
  return keys.length;
}

/** Null stands for a key that has gone since the list. Values may also have grown since, or have siblings. */
function renderWithin<Item>(
  renderer: ValueRenderer<Item>,
): (outcome: ItemOutcome) => Item | Refusal | null {
  let bytesLeft = VALUES_PAGE_BYTES;
  return (outcome) => {
    if (outcome.kind === "refused") return outcome;
    const read = outcome as Read;
    const { chosen } = read.found;
    if (chosen.length === 0) return null;
    const { expiresAtMs, metadata, valueBytes } = chosen.reduce((a, b) =>
      b.stamp > a.stamp ? b : a,
    );
    const key = { name: read.target.key.text, expiresAtMs, metadata, valueBytes };
    const bytes = chosen.reduce((sum, sibling) => sum + sibling.valueBytes, 0);
    if (bytes > bytesLeft) return renderer.key(key);
    bytesLeft -= bytes;
    return renderer.value(key, read);
  };
}

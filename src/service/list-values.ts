/** Lists one page of keys with values. Those that did not come with the scans are read as a batch within the list. */
import { VALUES_PAGE_BYTES } from "../core/base/limits.ts";
import type { Session } from "../core/records/session.ts";
import type { ListedKey } from "../replication/replica/requests.ts";
import { type ItemOutcome, runBatch } from "./batch.ts";
import type { Running } from "./entry.ts";
import type { ListInput } from "./inputs.ts";
import { listPage, type Page } from "./list.ts";
import type { ListOperation } from "./operation.ts";
import type { Read } from "./outcomes.ts";
import type { ServiceParts } from "./parts.ts";
import { Refusal } from "./refusal.ts";
import { TimeSlice } from "./time-slice.ts";

export interface ValueRenderer<Item> {
  /** A key without its value, which is too large for the page. */
  key(key: ListedKey): Item;
  /** Called as each read ends, so that its value can be opened in time. The read has found a value. */
  value(key: ListedKey, read: Read): Item;
  /** These will not be sent, because the page has failed or ends before them. */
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
    .filter((key) => key !== tooLarge && key.found === undefined)
    .map(({ name }) => ({ kind: "get", key: name }) as const);
  const leftOut = new Set<string>();
  const render = renderWithin(renderer, leftOut);
  const carried = await renderCarried(parts, running, page, keys, render);
  const source = {
    // A weaker read than the list could miss a listed key.
    reads: {
      consistency: input.consistency ?? "quorum",
      sloppy: false,
      conflict: input.conflict ?? null,
    },
    receive: () => Promise.resolve({ operations, bytes: 0 }),
    valueCost: () => 0,
    render,
  };
  const { namespace, permit, client } = running.operation;
  const batch = {
    namespace,
    session: input.session ?? null,
    isGone: () => client.isGone?.() === true,
    open: () => source,
  };
  const waitedMs = Math.ceil(clock.monotonicMs() - startMs);
  const done = await runBatch(parts, running, permit, batch, waitedMs);
  const { session } = done;
  const fetched = done.results.values();
  const results: (Item | Refusal | null)[] = keys
    .filter((key) => key !== tooLarge)
    .map((key, at) => (key.found === undefined ? fetched.next().value : carried[at]) ?? null);
  const isItem = (one: Item | Refusal | null): one is Item =>
    one !== null && !(one instanceof Refusal);
  const refusal = results.find((one) => one instanceof Refusal);
  if (refusal !== undefined) {
    renderer.discard(results.filter(isItem));
    throw refusal;
  }
  if (tooLarge !== null) results.push(renderer.key(tooLarge));
  const count = keys.findIndex(({ name }) => leftOut.has(name)) + 1 || keys.length;
  renderer.discard(results.splice(count).filter(isItem));
  const end = count < page.keys.length ? keys[count - 1] : undefined;
  const cursor = end === undefined ? page.cursor : page.cursorAfter(end.name);
  return { kind: "page", items: results.filter(isItem), cursor, session };
}

/** By the index of the key. The list has checked the permission to read, and has paid for these values. */
async function renderCarried<Result>(
  parts: ServiceParts,
  running: Running<ListOperation>,
  { view: { entry, settings } }: Page,
  keys: readonly ListedKey[],
  render: (read: Read) => Result,
): Promise<readonly Result[]> {
  const { permit, namespace, client } = running.operation;
  const timeSlice = new TimeSlice(parts.env.clock);
  const results: Result[] = [];
  for (const [at, { name, found }] of keys.entries()) {
    if (found === undefined) continue;
    if (timeSlice.shouldPause) await timeSlice.pause();
    running.countRead();
    const operation = { kind: "get", permit, namespace, key: name, client, valueBytes: 0 } as const;
    const target = { operation, key: found.key, entry, settings, session: null, deferred: null };
    results[at] = render({ kind: "read", target, found, session: null });
  }
  return results;
}

/** A key without its value ends its page, so that a client that fetches the value holds only one such at a time. */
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
  leftOut: Set<string>,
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
    if (bytes > bytesLeft) {
      leftOut.add(key.name);
      return renderer.key(key);
    }
    bytesLeft -= bytes;
    return renderer.value(key, read);
  };
}

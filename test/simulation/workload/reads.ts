/** Gets and lists. */

import { judgeExpiry } from "../checkers/expiry.ts";
import { judgeList, type Page, pageOf } from "../checkers/lists.ts";
import { judgeAcks, judgeRead, judgeStatus } from "../checkers/responses.ts";
import { judgeSession } from "../checkers/sessions.ts";
import { judgeStale } from "../checkers/stale-reads.ts";
import { type KeyResponse, keyResponseOf, readRequest, urlOf } from "../client-call.ts";
import type { Op } from "../history.ts";
import type { KeyState } from "../key-state.ts";
import { drawRange, isNarrow, type NameRange } from "../partition-keys.ts";
import { asksTooMany } from "../ring/owner-sets.ts";
import type { Terms } from "../terms.ts";
import { Client, type Session } from "./client.ts";
import type { Desk } from "./desk.ts";

const NOBODY = new Client(false);

export interface ReadCall {
  readonly key: KeyState;
  readonly node: number;
  readonly terms: Terms;
  /** The client that remembers the context and the session, if any. */
  readonly client?: Client;
  /** Receives the response, or null if there is none. */
  readonly onResponse?: (response: KeyResponse | null) => void;
}

export function read(desk: Desk, call: ReadCall): void {
  const { key, node, terms, client = NOBODY, onResponse = () => undefined } = call;
  const { session } = client;
  const op = desk.calls.begin({ kind: "get", key, node, terms });
  const request = readRequest(op, key, session?.token ?? null);
  desk.calls.call([op], request, (response, body) => {
    const reply = keyResponseOf(response, body, true, (token) => desk.readToken(key, token));
    desk.checkDurable(key, reply, `get ${op.id}`);
    return () => {
      readDone(desk, op, key, client, session, reply);
      onResponse(reply);
    };
  });
  desk.calls.onGivenUp(op, () => onResponse(null));
}

/** `session` is the one that the request was sent with. */
export function readDone(
  desk: Desk,
  op: Op,
  key: KeyState,
  client: Client,
  session: Session | null,
  response: KeyResponse,
): void {
  const { ledger } = desk.world;
  const isTooMany = response.status === 400 && asksTooMany(key, op);
  const ok = response.status < 500 && !isTooMany;
  desk.calls.close(op, ok ? "ok" : "fail", response.status, response.live);
  if (!isTooMany) judgeStatus(desk.report, "get", response.status, `get ${op.id} (${op.terms})`);
  if (!ok) {
    desk.world.count(`read refused ${response.code}`);
    return;
  }
  if (response.status === 300) desk.world.count("response with siblings");
  if (response.status === 404 && response.token !== null) desk.world.count("tombstone won");
  if (response.ageSeconds === null || session !== null) {
    judgeAcks(desk.report, op, key, response);
    judgeRead(ledger, desk.report, op, key, response);
  } else {
    desk.world.count("read from the cache");
    judgeStale(desk.world, op, key, response);
  }
  judgeExpiry(desk.world, op, key, response);
  if (session !== null) {
    desk.world.count("read of a session");
    desk.checkEvicted(session, op, key, response);
    const owed = desk.misdatesSessions(op) ? [] : (session.seen.get(key.name) ?? []);
    judgeSession(desk.world, desk.report, op, key, owed, response);
    desk.goOn(client, session, op, key, response, response.values);
  }
  const seen = response.context === null ? new Set<number>() : ledger.seenBy(key, response.context);
  if (client !== NOBODY) desk.remember(client, key, response, seen, response.values);
}

/** The longest gap between two pages of a list. */
const PAGE_GAP_MS = 50;
const LIST_PAGES_MAX = 8;
const ABOVE_ALL_KEYS = "~";
const LIST_LEVELS = ["quorum", "one", "one", "one", "local-quorum", "each-quorum", "all"];

export interface Listing {
  readonly key: KeyState;
  readonly range: NameRange;
  readonly reverse: boolean;
  readonly limit: number;
  /** Null for the default. */
  readonly level: string | null;
  /** Receives the status of each page, or 0 if there is no response. */
  readonly onStatus?: (status: number) => void;
}

/** The previous page's cursor and last scanned key. */
interface PreviousPage {
  readonly op: Op;
  readonly cursor: string;
  readonly lastKey: string;
  readonly pages: number;
}

export function list(desk: Desk, node: number): void {
  const { random } = desk;
  const key = desk.pickKey();
  const reverse = random.chance(0.3);
  const level = desk.listLevels.chance(0.5) ? desk.listLevels.pick(LIST_LEVELS) : null;
  const range = drawRange(desk.listRanges, desk.world.options, key);
  listPage(desk, { key, range, reverse, limit: random.integer(1, 8), level }, node, null);
}

export function listPage(
  desk: Desk,
  listing: Listing,
  node: number,
  before: PreviousPage | null,
): void {
  const { world, calls } = desk;
  const { key, range, reverse, limit, level, onStatus } = listing;
  const terms = { query: level === null ? "" : `consistency=${level}`, needed: 0, strict: false };
  const op = calls.begin({ kind: "list", key, node, terms });
  const cursor = before === null ? "" : `&cursor=${encodeURIComponent(before.cursor)}`;
  const query = `limit=${limit}${reverse ? "&reverse=true" : ""}${cursor}&${terms.query}`;
  const bounds = range.query === "" ? "" : `${range.query}&`;
  const request = new Request(urlOf(node, `/v1/keys/${key.space}`, bounds + query));
  calls.onGivenUp(op, () => onStatus?.(0));
  calls.call([op], request, (response, body) => () => {
    calls.close(op, response.status === 200 ? "ok" : "fail", response.status, body.length);
    const isExpired = response.status === 422 && before !== null && desk.misdatesCursor(before.op);
    if (!isExpired) judgeStatus(desk.report, "list", response.status, `list ${op.id}`);
    onStatus?.(response.status);
    // The history has only the writes of plain keys.
    if (response.status !== 200 || key.kind !== "plain") return;
    const shown = pageOf(body);
    countPage(desk, listing, shown);
    const after = before?.lastKey ?? null;
    const upTo = lastScanned(desk, listing, after, shown);
    judgeList(world, op, { range, reverse, after, upTo }, shown);
    if (shown.cursor === undefined || upTo === null) return;
    const pages = (before?.pages ?? 0) + 1;
    world.count("page with a cursor");
    nextPage(desk, listing, { op, cursor: shown.cursor, lastKey: upTo, pages });
  });
}

/** Counts the key's namespace. REQUIRES: one page suffices, and no write is under way, so that `wanted` is exact. */
export function countKeys(
  { world, calls }: Desk,
  { key, node, wanted }: { readonly key: KeyState; readonly node: number; readonly wanted: number },
  onStatus: (status: number) => void,
): void {
  const op = calls.begin({
    kind: "list",
    key,
    node,
    terms: { query: "", needed: 0, strict: false },
  });
  const request = new Request(urlOf(node, `/v1/keys/${key.space}`, "count=true"));
  calls.onGivenUp(op, () => onStatus(0));
  calls.call([op], request, ({ status }, body) => () => {
    calls.close(op, status === 200 ? "ok" : "fail", status, body.length);
    onStatus(status);
    if (status !== 200) return;
    const { count, complete } = JSON.parse(body);
    if (count === wanted && complete === true) return;
    world.violate("lists", `count ${op.id} gives ${body}, but there are ${wanted} keys`);
  });
}

function countPage({ world, stopped }: Desk, { key, range, level }: Listing, page: Page): void {
  if (level === "one") world.count("list at one");
  if (stopped || range.query === "") return;
  if (!isNarrow(world.options, key.space, range)) {
    world.count("list almost narrow");
    return;
  }
  world.count("narrow list");
  if (page.keys.length > 1) world.count("narrow list of several keys");
  if ((key.moves.at(-1)?.writes.length ?? 1) > 1) world.count("narrow list in a round");
}

/** The last key that the page claims to have scanned. Null if it reached the end. */
function lastScanned(
  desk: Desk,
  { key, range, reverse }: Listing,
  after: string | null,
  { cursor }: Page,
): string | null {
  if (cursor === undefined) return null;
  return desk.readCursor(key, range, reverse, cursor) || (after ?? (reverse ? ABOVE_ALL_KEYS : ""));
}

/** Requests the next page at a random node. */
function nextPage(desk: Desk, listing: Listing, before: PreviousPage): void {
  const { world, pages } = desk;
  if (before.pages >= LIST_PAGES_MAX) return;
  world.clock.after(pages.between(0, PAGE_GAP_MS), () => {
    const node = desk.pickNode(pages);
    if (!desk.stopped && node !== null) listPage(desk, listing, node, before);
  });
}

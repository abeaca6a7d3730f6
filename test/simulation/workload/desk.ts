/** What all operations share: the world, random streams, requests in flight, and the decoding of sealed tokens. */

import { Keyring } from "../../../src/cluster/peers/auth/keyring.ts";
import { utf8Decode, utf8Encode } from "../../../src/core/base/bytes.ts";
import { parseNamespaceId } from "../../../src/core/base/ids.ts";
import { type Key, makeKey } from "../../../src/core/base/key.ts";
import { LARGE_VALUE_BYTES, PIECE_BYTES, SESSION_LIFE_MS } from "../../../src/core/base/limits.ts";
import { demandOf } from "../../../src/core/records/session.ts";
import type { Context } from "../../../src/core/records/version.ts";
import type { Env } from "../../../src/env/env.ts";
import { Sealer } from "../../../src/service/sealer.ts";
import { Calls } from "../calls.ts";
import { judgeHolders, judgeToken, judgeWidth } from "../checkers/sessions.ts";
import type { KeyResponse } from "../client-call.ts";
import { type Op, valueText } from "../history.ts";
import type { KeyState } from "../key-state.ts";
import type { NameRange } from "../partition-keys.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import { simCrypto } from "../sim-crypto.ts";
import { SECRET, type World } from "../world.ts";
import { Client, type Known, type Session, sessionAfter } from "./client.ts";

/** The share of clients that have a session, in worlds with sessions. */
const SESSION_SHARE = 0.5;

export class Desk {
  readonly world: World;
  readonly random: SeededRandom;
  /** For the further pages of lists. */
  readonly pages: SeededRandom;
  /** For large values. */
  readonly files: SeededRandom;
  readonly staleReads: SeededRandom;
  readonly listLevels: SeededRandom;
  readonly listRanges: SeededRandom;
  readonly calls: Calls;
  readonly clients: Client[] = [];
  stopped = false;
  readonly #sealer: Sealer;
  readonly #coreKeys = new Map<string, Key>();

  constructor(world: World) {
    this.world = world;
    this.random = world.fork();
    this.pages = streamOf(world.options.seed, "pages of lists");
    this.files = streamOf(world.options.seed, "values in files");
    this.staleReads = streamOf(world.options.seed, "stale reads");
    this.listLevels = streamOf(world.options.seed, "levels of lists");
    this.listRanges = streamOf(world.options.seed, "ranges of lists");
    this.calls = new Calls(world);
    const env = { crypto: simCrypto, clock: world.clock } as Partial<Env> as Env;
    this.#sealer = new Sealer(env, new Keyring(simCrypto, [SECRET]), () => null);
    const { clients, sessions } = world.options.workload;
    for (let i = 0; i < clients; i++) {
      this.clients.push(new Client(sessions && this.random.chance(SESSION_SHARE)));
    }
  }

  pickKey(): KeyState {
    return this.random.pick([...this.world.ledger.keys.values()]);
  }

  /** Picks any running node, including gateways. */
  pickNode(random = this.random): number | null {
    const alive = this.world.nodes.filter((node) => node.alive);
    return alive.length === 0 ? null : random.pick(alive).index;
  }

  /** Usually the client's own context. Sometimes another client's, as when a context is passed on. */
  knownOf(client: Client, key: KeyState): Known | null {
    const from = this.random.chance(0.8) ? client : this.random.pick(this.clients);
    return from.known.get(key.name) ?? null;
  }

  remember(
    client: Client,
    key: KeyState,
    response: KeyResponse,
    seen: ReadonlySet<number>,
    tagged: readonly number[],
  ): void {
    if (response.token === null) return;
    const { token, etag } = response;
    client.known.set(key.name, { token, seen, etag, tagged });
  }

  /**
   * A single-node cluster has no other clock to compare with. If its clock is hours off, a session token that it issues
   * or receives may look expired (docs/guides/consistency.md#sessions).
   */
  misdatesSessions(op: Op): boolean {
    const isMisdated = this.#wasAloneAndWrong(op);
    if (isMisdated) this.world.excuse("session on a single node", op.id);
    return isMisdated;
  }

  /** The same for the cursor that this page of a list has returned. */
  misdatesCursor(op: Op): boolean {
    const isMisdated = this.#wasAloneAndWrong(op);
    if (isMisdated) this.world.excuse("cursor on a single node", op.id);
    return isMisdated;
  }

  #wasAloneAndWrong({ startMs }: Op): boolean {
    const { nodes, ring } = this.world;
    return nodes.some(
      ({ index, farthestMs }) =>
        farthestMs > SESSION_LIFE_MS / 2 && ring?.wasAloneSince(index, startMs) === true,
    );
  }

  /** Advances the client's session with this response, and checks the new token. */
  goOn(
    client: Client,
    session: Session | null,
    op: Op,
    key: KeyState,
    response: KeyResponse,
    shown: Iterable<number>,
  ): void {
    if (session === null) return;
    if (response.session === null) {
      this.report("sessions", `op ${op.id} of ${key.name} got no session token`);
      return;
    }
    client.session = this.misdatesSessions(op)
      ? { token: response.session, seen: new Map() }
      : sessionAfter(session, response.session, key.name, shown);
    const { ledger } = this.world;
    const token = this.#sealer.readSession(response.session);
    for (const [name, seen] of client.session.seen) {
      const of = ledger.key(name);
      const { minimum, evicted } = demandOf(token, this.#coreKey(of).hash);
      // For an evicted key the token asks for a wider read instead, which judgeWidth and judgeSession check.
      if (evicted === undefined) judgeToken(ledger, this.report, op, of, seen, minimum?.dots ?? []);
    }
  }

  /** Checks the quorum of a get, if the session that it was sent with has evicted its key. */
  checkEvicted({ token }: Session, op: Op, key: KeyState, response: KeyResponse): void {
    if (token === "new" || this.misdatesSessions(op)) return;
    const { evicted } = demandOf(this.#sealer.readSession(token), this.#coreKey(key).hash);
    if (evicted === undefined) return;
    this.world.count(`read of an evicted key, ${evicted.holders}`);
    judgeWidth(this.report, op, key, response.acks, evicted.holders);
  }

  /** Checks what the token of a write's response says about the holders of its key. */
  checkHolders(op: Op, key: KeyState, response: KeyResponse): void {
    if (response.session === null) return;
    const { hash } = this.#coreKey(key);
    const token = this.#sealer.readSession(response.session);
    const entries = token.entries.filter(
      (one) => one.hash.lo === hash.lo && one.hash.hi === hash.hi,
    );
    const holders = [...entries, demandOf(token, hash).evicted].flatMap(
      (one) => one?.holders ?? [],
    );
    judgeHolders(this.report, op, key, response.acks, holders);
  }

  /** Draws the size of a put's value. Registers the hash of a large value with the ledger. */
  drawValueBytes(op: Op): number {
    const { options, hasher, ledger } = this.world;
    const { largeValues, valuesInFiles } = options.workload;
    const bytes = this.random.chance(largeValues) ? 2_500 : 0;
    if (op.kind !== "put" || valuesInFiles === 0 || !this.files.chance(valuesInFiles)) return bytes;
    const inFile = LARGE_VALUE_BYTES + this.files.integer(1, 2 * PIECE_BYTES);
    ledger.registerValue(hasher.hash64(utf8Encode(valueText(op.id, inFile))), op.id);
    this.world.count("value in a file");
    return inFile;
  }

  checkDurable(key: KeyState, response: KeyResponse, who: string): void {
    if (response.context !== null) key.dots.checkDurable(response.context, who);
  }

  readToken(key: KeyState, token: string): Context {
    return this.#sealer.readContext(this.#coreKey(key), token).entries;
  }

  /** The last key that the page scanned, or an empty string. */
  readCursor(key: KeyState, { start, end }: NameRange, reverse: boolean, cursor: string): string {
    const namespace = parseNamespaceId(key.namespace);
    const bounds = { start: utf8Encode(start), end: end === null ? null : utf8Encode(end) };
    const range = { namespace, ...bounds, reverse };
    return utf8Decode(this.#sealer.readCursor(range, cursor));
  }

  #coreKey(key: KeyState): Key {
    let coreKey = this.#coreKeys.get(key.name);
    if (coreKey === undefined) {
      coreKey = makeKey(this.world.hasher, parseNamespaceId(key.namespace), key.name);
      this.#coreKeys.set(key.name, coreKey);
    }
    return coreKey;
  }

  readonly report = (checker: string, text: string): void => this.world.violate(checker, text);
}

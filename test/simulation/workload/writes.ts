/** Puts and deletes: blind, with a context, under a condition, and repeated under their Idempotency-Key. */
import { LARGE_VALUE_BYTES } from "../../../src/core/base/limits.ts";
import {
  judgeAcks,
  judgeCreation,
  judgeMatch,
  judgeStatus,
  judgeWriteContext,
} from "../checkers/responses.ts";
import { type KeyResponse, keyResponseOf, writeRequest } from "../client-call.ts";
import type { Condition, Op } from "../history.ts";
import type { KeyState } from "../key-state.ts";
import { asksTooMany, copiesOf, isStrong } from "../ring/owner-sets.ts";
import { type Terms, termsAtOne, writeTerms } from "../terms.ts";
import { type Client, type Known, type Session, sessionsWriteOne } from "./client.ts";
import type { Desk } from "./desk.ts";

/** The most retries of a write whose outcome is unknown. */
const REPEATS_MAX = 3;

export interface WriteCall {
  readonly kind: "put" | "delete";
  readonly key: KeyState;
  readonly node: number;
  readonly client: Client;
  /** What the client has seen. Null for a blind write. */
  readonly known: Known | null;
  readonly condition?: { readonly name: string; readonly value: string } | null;
  /** The writes that the If-Match tag refers to. */
  readonly matched?: readonly number[];
  /** Has an Idempotency-Key, and is sent again until the outcome is known. */
  readonly repeats?: boolean;
  /** The first response is lost. Receives a function that retries at the same node. REQUIRES: `repeats`. */
  readonly onLost?: (retry: () => void) => void;
  /** Drawn, unless given. */
  readonly terms?: Terms;
  /** Never give the value a TTL. */
  readonly stays?: boolean;
  /** Drawn, unless given. */
  readonly ttlSeconds?: number;
  /** The size of the value. Drawn, unless given. */
  readonly bytes?: number;
  /** Receives the last response, or null if there is none. */
  readonly onResponse?: (response: KeyResponse | null) => void;
}

export function write(desk: Desk, call: WriteCall): void {
  const { kind, key, node, known, condition = null, repeats = false, stays = false } = call;
  const { world, random } = desk;
  const { expiring } = world.options.workload;
  const { ttlMaxMs = 3_000 } = world.options.freeing ?? {};
  const terms = call.terms ?? writeTerms(random, copiesOf(key), key.isStrict);
  const isAtOne =
    call.terms === undefined &&
    call.client.session !== null &&
    sessionsWriteOne(world.options.seed);
  const op = desk.calls.begin({
    kind,
    key,
    node,
    terms: isAtOne ? termsAtOne(key.isStrict) : terms,
    seen: known?.seen ?? null,
    condition: conditionOf(condition),
  });
  const options = {
    bytes: call.bytes ?? desk.drawValueBytes(op),
    token: known?.token ?? null,
    ttlSeconds:
      call.ttlSeconds ??
      (kind === "put" && !stays && random.chance(expiring)
        ? random.integer(1, ttlMaxMs) / 1_000
        : 0),
    condition,
    isRepeatable: repeats,
  };
  op.ttlMs = options.ttlSeconds * 1_000;
  op.matched = call.matched ?? [];
  const send = (at: number): void => {
    const { session } = call.client;
    const request = writeRequest(op, key, at, { ...options, session: session?.token ?? null });
    desk.calls.call(
      [op],
      request,
      (response, body) => {
        const reply = keyResponseOf(response, body, false, (token) => desk.readToken(key, token));
        desk.checkDurable(key, reply, `the response to op ${op.id}`);
        return () => {
          if (call.onLost !== undefined && op.repeats === 0) {
            op.repeats++;
            call.onLost(() => (world.node(at).alive ? send(at) : desk.calls.giveUp([op])));
            return;
          }
          const isRetried = isUnknown(reply) && repeats && again();
          if (isRetried) return;
          writeDone(desk, op, key, call.client, session, reply);
          call.onResponse?.(reply);
        };
      },
      { at, isUpload: options.bytes > LARGE_VALUE_BYTES, onSilence: () => repeats && again() },
    );
  };
  /** Retries at a random node. Returns false if the client gives up. */
  const again = (): boolean => {
    const other = desk.pickNode();
    if (desk.stopped || other === null || op.repeats >= REPEATS_MAX) return false;
    op.repeats++;
    world.count("write repeated");
    world.clock.after(random.between(0, 100), () => {
      if (world.node(other).alive) send(other);
      else desk.calls.giveUp([op]);
    });
    return true;
  };
  desk.calls.onGivenUp(op, () => call.onResponse?.(null));
  send(node);
}

export function writeConditionally(desk: Desk, key: KeyState, node: number, client: Client): void {
  const etag = client.known.get(key.name)?.etag ?? null;
  const condition =
    etag === null || desk.random.chance(0.3)
      ? { name: "if-none-match", value: "*" }
      : { name: "if-match", value: etag };
  const kind = desk.random.chance(0.2) ? "delete" : "put";
  const matched = client.known.get(key.name)?.tagged ?? [];
  const repeats = desk.random.chance(0.5);
  write(desk, { kind, key, node, client, known: null, condition, matched, repeats });
}

function isUnknown({ status, indeterminate }: KeyResponse): boolean {
  return status === 503 && indeterminate;
}

export function writeDone(
  desk: Desk,
  op: Op,
  key: KeyState,
  client: Client,
  session: Session | null,
  response: KeyResponse,
): void {
  const { status } = response;
  if (status !== 400 || !asksTooMany(key, op)) {
    judgeStatus(desk.report, op.kind, status, `op ${op.id} (${op.terms})`);
  }
  if (status === 204) acknowledged(desk, op, key, client, session, response);
  else if (isUnknown(response) && response.code === "quorum_not_reached") {
    desk.world.count("write indeterminate");
    desk.calls.close(op, "info", status, 0);
  } else {
    desk.world.count(`write refused ${response.code}`);
    // Only the last of several attempts was refused: the others may have taken effect.
    desk.calls.close(op, op.repeats > 0 ? "info" : "fail", status, 0);
    // A quota's refusal speaks for all attempts, unless it says that it does not.
    const deniesAll = response.code === "quota_exceeded" && !response.indeterminate;
    if ((op.repeats === 0 || deniesAll) && key.mintsOf.has(op.id)) {
      desk.report(
        "honest-responses",
        `op ${op.id} got the status ${status} ${response.code}, but it was stored`,
      );
    }
  }
}

function acknowledged(
  desk: Desk,
  op: Op,
  key: KeyState,
  client: Client,
  session: Session | null,
  response: KeyResponse,
): void {
  op.acks = response.acks;
  op.fallbacks = response.fallbacks;
  desk.calls.close(op, "ok", 204, response.acks);
  if (!key.mintsOf.has(op.id)) {
    desk.report("lost-writes", `op ${op.id} of ${key.name} was acknowledged, but nobody stored it`);
  }
  judgeAcks(desk.report, op, key, response);
  desk.world.custodian.acknowledged(op, key, response);
  if (op.condition === "create") judgeCreation(desk.world, op, key);
  if (op.condition === "match") judgeMatch(desk.world, op, key);
  key.acked.push(op);
  if (isStrong(key, op, response)) key.strong.push(op);
  if (response.fallbacks > 0) desk.world.count("write acknowledged by fallbacks");
  if (response.acks === 0) desk.world.count("write acknowledged by fallbacks alone");
  if (!key.owners.includes(op.node)) desk.world.count("forwarded");
  desk.goOn(client, session, op, key, response, [op.id]);
  desk.checkHolders(op, key, response);
  if (response.context === null) return;
  judgeWriteContext(desk.report, op, key, response.context);
  // If the write was executed twice, the context covers one attempt. The client has not seen what the other replaced.
  const seen = desk.world.ledger.seenBy(key, response.context);
  desk.remember(client, key, response, seen, [op.id]);
}

function conditionOf(header: { readonly name: string } | null): Condition {
  if (header === null) return "none";
  return header.name === "if-match" ? "match" : "create";
}

/** Batches: several operations in one request, each with its own result. */
import { BATCH_UNSLICED_OPS_MAX, LARGE_VALUE_BYTES } from "../../../src/core/base/limits.ts";
import type { Judge } from "../calls.ts";
import { judgeStatus } from "../checkers/responses.ts";
import {
  type BatchShape,
  batchRequest,
  batchResponsesOf,
  type KeyResponse,
} from "../client-call.ts";
import type { Op, OpKind } from "../history.ts";
import type { KeyState } from "../key-state.ts";
import { copiesOf } from "../ring/owner-sets.ts";
import { defaultTerms, type Terms } from "../terms.ts";
import { Client } from "./client.ts";
import type { Desk } from "./desk.ts";
import { readDone } from "./reads.ts";
import { writeDone } from "./writes.ts";

const SLICED_OPS = BATCH_UNSLICED_OPS_MAX + 1;

export function batch(desk: Desk, node: number, client: Client): void {
  const { world, random, calls } = desk;
  const { space } = desk.pickKey();
  const keys = [...world.ledger.keys.values()].filter(
    (key) => key.space === space && random.chance(0.6),
  );
  if (keys.length === 0) return;
  const knowns = keys.map((key) =>
    random.chance(0.6) ? (client.known.get(key.name) ?? null) : null,
  );
  const ops = keys.map((key, index) => {
    const kind = random.pick<OpKind>(["get", "get", "put", "put", "delete"]);
    const seen = kind === "get" ? null : (knowns[index]?.seen ?? null);
    const terms = defaultTerms(copiesOf(key), key.isStrict);
    return calls.begin({ kind, key, node, terms, seen });
  });
  world.count("batch");
  const tokens = knowns.map((known) => known?.token ?? null);
  // Two in three are long enough to run in slices. Padding between the operations spreads them over several slices.
  const shape = (ops[0]?.id ?? 0) % 3;
  const stride = shape === 1 ? Math.ceil(SLICED_OPS / ops.length) : 1;
  // A large value takes another way to its home member than a short one.
  const bytes = world.channels === null ? [] : ops.map((op) => desk.drawValueBytes(op));
  const length = shape === 2 ? SLICED_OPS : 0;
  send(desk, { node, client, keys, ops, tokens }, { stride, length, bytes });
}

/** REQUIRES: the keys are in one namespace. */
export function inSlice(
  desk: Desk,
  kind: "get" | "put",
  node: number,
  keys: readonly KeyState[],
  terms: Terms,
): readonly Op[] {
  const ops = keys.map((key) => desk.calls.begin({ kind, key, node, terms }));
  const call = { node, client: new Client(false), keys, ops, tokens: [] };
  send(desk, call, { stride: 1, length: SLICED_OPS, query: terms.query });
  return ops;
}

interface BatchCall {
  readonly node: number;
  readonly client: Client;
  readonly keys: readonly KeyState[];
  readonly ops: readonly Op[];
  readonly tokens: readonly (string | null)[];
}

function send(desk: Desk, { node, client, keys, ops, tokens }: BatchCall, shape: BatchShape): void {
  const { calls } = desk;
  const { space } = keys[0] as KeyState;
  const sent = client.session;
  const request = batchRequest(node, space, ops, tokens, shape, sent?.token);
  const judge: Judge = (response, body) => {
    judgeStatus(desk.report, "list", response.status, "a batch");
    if (response.status !== 200) return () => calls.giveUp(ops);
    const keyOf = (index: number): KeyState => keys[index] as KeyState;
    const responses = batchResponsesOf(body, shape.stride, (index, token) =>
      desk.readToken(keyOf(index), token),
    ).slice(0, ops.length);
    responses.forEach((reply, index) => {
      desk.checkDurable(keyOf(index), reply, "a batch");
    });
    return () => {
      // The one token of the response must cover what all operations have added to the session that was sent.
      const token = response.headers.get("gyre-session");
      if (sent !== null) desk.world.count("batch of a session");
      client.session = sent;
      ops.forEach((op, index) => {
        const reply = { ...(responses[index] as KeyResponse), session: token };
        // Each operation ran under the token that was sent, whatever the response's token has evicted.
        const session = sent && { token: sent.token, seen: (client.session ?? sent).seen };
        if (op.kind === "get") readDone(desk, op, keyOf(index), client, session, reply);
        else writeDone(desk, op, keyOf(index), client, session, reply);
      });
    };
  };
  const isUpload = shape.bytes?.some((bytes) => bytes > LARGE_VALUE_BYTES) === true;
  calls.call(ops, request, judge, { isUpload });
}

/** Batches: several operations in one request, each with its own result. */
import { BATCH_UNSLICED_OPS_MAX } from "../../../src/core/base/limits.ts";
import { judgeStatus } from "../checkers/responses.ts";
import { batchRequest, batchResponsesOf, type KeyResponse } from "../client-call.ts";
import type { OpKind } from "../history.ts";
import type { KeyState } from "../key-state.ts";
import { copiesOf } from "../ring/owner-sets.ts";
import { defaultTerms } from "../terms.ts";
import type { Client } from "./client.ts";
import type { Desk } from "./desk.ts";
import { readDone } from "./reads.ts";
import { writeDone } from "./writes.ts";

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
  // Two in three are long enough to run in slices.
  const isSliced = (ops[0]?.id ?? 0) % 3 !== 0;
  const stride = isSliced ? Math.ceil((BATCH_UNSLICED_OPS_MAX + 1) / ops.length) : 1;
  calls.call(ops, batchRequest(node, space, ops, tokens, stride), (response, body) => {
    judgeStatus(desk.report, "list", response.status, "a batch");
    if (response.status !== 200) return () => calls.giveUp(ops);
    const keyOf = (index: number): KeyState => keys[index] as KeyState;
    const responses = batchResponsesOf(body, stride, (index, token) =>
      desk.readToken(keyOf(index), token),
    );
    responses.forEach((reply, index) => {
      desk.checkDurable(keyOf(index), reply, "a batch");
    });
    return () => {
      ops.forEach((op, index) => {
        const reply = responses[index] as KeyResponse;
        if (op.kind === "get") readDone(desk, op, keyOf(index), client, null, reply);
        else writeDone(desk, op, keyOf(index), client, null, reply);
      });
    };
  });
}

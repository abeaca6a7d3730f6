/** Transaction bodies through the app. The store must get exactly the operations of the body, or nothing. */
import assert from "node:assert/strict";
import { TRANSACTION_KEYS_MAX } from "../../../../src/core/base/limits.ts";
import type { TransactRequest } from "../../../../src/replication/replica/transaction-requests.ts";
import { stubTransactions } from "../../../support/stub-transactions.ts";
import { send, world } from "../app.ts";
import { mutateValue } from "../mutate.ts";
import type { Target } from "../target.ts";
import { type Batch, type Format, JSON_FORMAT, MSGPACK_FORMAT } from "./batch.ts";

const { requests } = stubTransactions(world);

function transactionsOf(value: unknown): Batch[] {
  return [
    [
      { op: "put", key: 'a"\\é}', value, ttl: 60, metadata: { n: [1.5, "]"] }, ifNoneMatch: "*" },
      { op: "check", key: "c", ifMatch: '"17"' },
    ],
    [
      { op: "add", key: "n", by: 2, min: 0, max: 9, expires: 1_800_000_000 },
      { op: "delete", key: "d", ifMatch: "*" },
      { op: "put", key: "b", value, contentType: "a/b", metadataText: "1" },
    ],
    [
      { op: "get", key: "k" },
      { op: "get", key: "l" },
    ],
    // Most of this one is free text, so that more mutations are accepted.
    [
      {
        op: "put",
        key: "a key of some length, with room for changes",
        value,
        metadata: [1, "a", { b: 2 }],
      },
    ],
  ].map((ops) => ({ ops }));
}

function transactionTarget(format: Format): Target {
  const samples = transactionsOf(format.value(Buffer.from("a value?")));
  const fields = samples.flatMap(({ ops }) => ops.flatMap(Object.keys));
  const names = [...new Set(fields), "ops", "check", "take", "context", "idempotencyKey"];
  const headers = { "content-type": format.contentType, "idempotency-key": "i" };
  const target = "/v1/transaction/transactions";
  return {
    samples: samples.map(format.encode),
    words: [...format.words, ...names],
    mutateStructure: (random) => format.encode(mutateValue(random.pick(samples), names, random)),
    check: async (input, random) => {
      requests.length = 0;
      const { ok } = await send({ method: "POST", target, headers: { ...headers } }, input, random);
      if (ok) checkRequest(format.decode(input) as Batch, requests[0]);
      else assert(requests.length === 0, "a refused transaction reached the store");
      return ok;
    },
  };
}

function checkRequest({ ops }: Batch, request: TransactRequest | undefined): void {
  const keys = new Set(ops.map(({ key }) => key));
  assert(
    keys.size === ops.length && keys.size <= TRANSACTION_KEYS_MAX,
    "took keys that it must refuse",
  );
  if (request === undefined) {
    assert(
      ops.every(({ op }) => op === "get"),
      "acknowledged writes that the store did not get",
    );
    return;
  }
  const asked = ops.map(({ op, key, value, ifMatch, ifNoneMatch }) => ({
    op,
    key,
    value:
      typeof value === "string"
        ? Buffer.from(value, "base64")
        : value && Buffer.from(value as Uint8Array),
    conditions: [ifMatch !== undefined, ifNoneMatch !== undefined],
  }));
  const sent = request.operations.map(({ change, key, ifMatch, ifNoneMatch }) => ({
    op: change.op,
    key: key.text,
    value: change.op === "put" ? Buffer.from(change.value) : undefined,
    conditions: [ifMatch !== null, ifNoneMatch !== null],
  }));
  assert.deepEqual(sent, asked, "the store got other operations than those of the body");
}

export const transactionJson = transactionTarget(JSON_FORMAT);
export const transactionMsgpack = transactionTarget(MSGPACK_FORMAT);

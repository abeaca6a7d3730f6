/**
 * Performs the same random operations on Miniflare, on Gyre through workerd's binding, and on Gyre through
 * `gyre/cloudflare`. Outcomes must be equal, except as listed in comparison/differences.ts.
 */
import assert from "node:assert/strict";
import { check, finish } from "../harness.ts";
import { newNativeNamespace, openAdapter } from "./adapter.ts";
import { explain } from "./comparison/differences.ts";
import { generate } from "./comparison/generate.ts";
import { type Outcome, performAll } from "./comparison/perform.ts";
import { newNamespace, token, url } from "./rest-api.ts";
import { ask, startOnGyre, startOnMiniflare } from "./worker-hosts.ts";
import type { RunningWorker } from "./workerd.ts";

const OPERATIONS_PER_REQUEST = 100;
const SHOWN_MAX = 10;

const seed = Number(process.env["COMPARISON_SEED"]);
const operations = await generate(seed, Number(process.env["COMPARISON_OPERATIONS"]));

async function performIn(worker: RunningWorker): Promise<Outcome[]> {
  const outcomes: Outcome[] = [];
  for (let from = 0; from < operations.length; from += OPERATIONS_PER_REQUEST) {
    const some = operations.slice(from, from + OPERATIONS_PER_REQUEST);
    outcomes.push(...(await ask<Outcome[]>(worker, { operations: some })));
  }
  await worker.stop();
  return outcomes;
}

/** JSON with runs of a character shortened. */
function show(value: unknown): string {
  const json = JSON.stringify(value);
  return json.replaceAll(/(.)\1{20,}/g, (run, one) => `${one}{${run.length}}`).slice(0, 600);
}

function compare(outcomes: readonly Outcome[], expected: readonly Outcome[]): void {
  assert.ok(operations.length > 0, "COMPARISON_OPERATIONS is not set");
  const listed = new Map<string, number>();
  let unlisted = 0;
  for (const [index, operation] of operations.entries()) {
    const [gyre, miniflare] = [outcomes[index], expected[index]];
    assert.ok(gyre && miniflare);
    const reasons = explain(operation, gyre, miniflare);
    for (const reason of reasons ?? []) listed.set(reason, (listed.get(reason) ?? 0) + 1);
    if (reasons === null && ++unlisted <= SHOWN_MAX)
      console.log(
        `#${index} ${show(operation)}\n  Gyre:      ${show(gyre)}\n  Miniflare: ${show(miniflare)}`,
      );
  }
  for (const [reason, count] of listed) console.log(`${String(count).padStart(6)}  ${reason}`);
  assert.equal(unlisted, 0, `${unlisted} differences are not listed`);
}

const [expected, binding, adapter] = await Promise.all([
  startOnMiniflare().then(performIn),
  startOnGyre(url, { KV: { namespace: await newNamespace("comparison"), token } }).then(performIn),
  performAll(openAdapter(await newNativeNamespace("comparison")), operations),
]);
const refused = expected.filter(({ error }) => error !== undefined).length;
console.log(`Seed ${seed}: ${operations.length} operations, of which Miniflare refuses ${refused}`);
await check("workerd's binding to Gyre behaves like Miniflare", () => compare(binding, expected));
await check("gyre/cloudflare behaves like Miniflare", () => compare(adapter, expected));
finish();

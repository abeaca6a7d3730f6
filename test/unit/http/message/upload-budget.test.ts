import { beforeEach, expect, test } from "bun:test";
import type { Caller } from "../../../../src/core/access/fair-shares.ts";
import { BATCH_BYTES_MAX, UPLOAD_BYTES } from "../../../../src/core/base/limits.ts";
import { createBodies } from "../../../../src/http/body/body.ts";
import { UploadBudget, type UploadLease } from "../../../../src/http/message/upload-budget.ts";
import { createHttpWorld, type HttpWorld } from "../../../support/http-world.ts";

let world: HttpWorld;
let admission: UploadBudget;
let log: string[];

beforeEach(async () => {
  world = await createHttpWorld();
  admission = new UploadBudget(world.env.clock, 10);
  log = [];
});

interface Guest {
  readonly entered: Promise<UploadLease>;
  readonly abort: AbortController;
}

function enter(name: string, bytes: number, timeoutMs = 1_000, who: Partial<Caller> = {}): Guest {
  const abort = new AbortController();
  const entered = admission.enter(
    { namespace: "loud", tokenId: null, ...who },
    bytes,
    timeoutMs,
    abort,
  );
  entered.then(
    () => log.push(name),
    () => log.push(`no ${name}`),
  );
  return { entered, abort };
}

const turn = () => new Promise((resolve) => setImmediate(resolve));

test("the budget admits uploads that fit, and the others in order of arrival", async () => {
  const a = enter("a", 6);
  const b = enter("b", 6);
  // It would fit, but b was here before it.
  enter("c", 2);
  const { release } = await a.entered;
  await turn();
  expect(log).toEqual(["a"]);
  release();
  release();
  await turn();
  expect(log).toEqual(["a", "b", "c"]);
  enter("d", 3);
  await turn();
  expect(log).not.toContain("d");
  (await b.entered).release();
  await turn();
  expect(log).toContain("d");
});

test("an upload beyond the whole budget runs alone", async () => {
  const a = enter("a", 1);
  const huge = enter("huge", 25);
  enter("b", 1);
  await turn();
  expect(log).toEqual(["a"]);
  (await a.entered).release();
  await turn();
  expect(log).toEqual(["a", "huge"]);
  (await huge.entered).release();
  await turn();
  expect(log).toEqual(["a", "huge", "b"]);
});

test("the budget drops a waiter that aborts or times out, and admits the next", async () => {
  enter("a", 6);
  const b = enter("b", 10);
  enter("c", 2);
  await turn();
  b.abort.abort();
  await turn();
  expect(log).toEqual(["a", "no b", "c"]);
  enter("d", 3, 50);
  enter("e", 2, 51);
  await turn();
  world.advance(50);
  await turn();
  expect(log).toEqual(["a", "no b", "c", "no d", "e"]);
});

test("shrinking a lease admits waiters, and growing it again does not block", async () => {
  const lease = await enter("a", 9).entered;
  const b = enter("b", 5);
  lease.hold(2);
  await turn();
  expect(log).toEqual(["a", "b"]);
  lease.hold(9);
  enter("c", 2);
  (await b.entered).release();
  await turn();
  expect(log).toEqual(["a", "b"]);
  lease.release();
  lease.hold(9);
  await turn();
  expect(log).toEqual(["a", "b", "c"]);
});

test.each([{ namespace: "quiet" }, { tokenId: "quiet" }])(
  "a caller gets its share at once beside uploads that fill the budget: %j",
  async (who) => {
    for (let n = 0; n < 8; n++) enter("loud", 2);
    for (let n = 0; n < 8; n++) enter("quiet", 1, 1_000, who);
    await turn();
    expect(log).toEqual([...Array(5).fill("loud"), ...Array(5).fill("quiet")]);
  },
);

test("a first upload may be larger than its share, but all together take at most twice the budget", async () => {
  const first = enter("a", 7, 1_000, { namespace: "a" });
  for (const namespace of "bc") enter(namespace, 7, 1_000, { namespace });
  await turn();
  expect(log).toEqual(["a", "b"]);
  (await first.entered).release();
  await turn();
  expect(log).toEqual(["a", "b", "c"]);
});

test("the members of a machine share the memory for bodies, and each still takes the largest batch", async () => {
  const bodiesOf = (cores: number) =>
    createBodies(world.env.clock, { ...world.deps.config, cores });
  expect(4 * bodiesOf(4).bytesMax).toBe(bodiesOf(1).bytesMax);
  admission = bodiesOf(4).uploads;
  const batch = enter("batch", BATCH_BYTES_MAX);
  enter("next", UPLOAD_BYTES);
  await turn();
  expect(log).toEqual(["batch"]);
  (await batch.entered).release();
});

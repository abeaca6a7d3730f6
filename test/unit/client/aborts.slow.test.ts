/** Aborts each method at each of its steps, with each sort of reason, on three whole nodes in virtual time. */
import { afterAll, beforeAll, expect, spyOn, test } from "bun:test";
import type { GyreClient } from "../../../src/client/client.ts";
import { worldOf } from "../../../src/client/coordination/algorithm.ts";
import { stateOf } from "../../../src/client/endpoints/endpoint-state.ts";
import type { Link } from "../../../src/client/transport/request.ts";
import { scopeOf } from "../../../src/client/transport/scope.ts";
import { ClientCluster } from "../../support/client-cluster.ts";
import { type Foreign, faultsOf, foreignErrors } from "../../support/foreign-errors.ts";
import { ABORT_CASES, type AbortCase, type Scene } from "./abort-cases.ts";

/** Long enough for a request that follows at once, or after a first backoff. */
const AFTERMATH_MS = 60;

let cluster: ClientCluster;
let runs = 0;
let random: { mockRestore(): void };

beforeAll(async () => {
  // The jitter of a lock's polls.
  random = spyOn(Math, "random").mockImplementation(() => 0.5);
  cluster = await ClientCluster.start();
  const settings = { kind: "atomic", transactions: true } as const;
  await cluster.run(() => cluster.client().createNamespace("app", settings));
  await cluster.nodes.pass(3_000);
});
afterAll(() => {
  random.mockRestore();
  return cluster.stop();
});

function failuresOf(client: GyreClient): number {
  const world = worldOf(client);
  const link = { world, scope: scopeOf(world) } as Link;
  return [1, 2, 3].reduce((sum, port) => sum + stateOf(link, `http://node:${port}`).failures, 0);
}

/**
 * Step 0 precedes the call. Each request then has three: it has left, its response is on the way, and the client has
 * had the response for a moment, which is within the wait that follows. Undefined if the call has fewer steps.
 */
async function abortAt(
  step: number,
  { prepare, fault, call, undoesBy }: AbortCase,
  reason: Foreign,
): Promise<string[] | undefined> {
  const client = cluster.client(0, { namespace: "app" });
  const controller = new AbortController();
  let isOpen = true;
  let steps = 0;
  let sentBefore = 0;
  let failuresBefore = 0;
  const scene: Scene = {
    client,
    other: cluster.client(0, { namespace: "app" }),
    key: `k${runs++}-`,
    signal: controller.signal,
    clock: cluster.lockClock,
    nowMs: () => cluster.nodes.clock.wallMs(),
    detach: () => {
      isOpen = false;
    },
  };
  const onStep = (): void => {
    if (!isOpen || steps++ !== step) return;
    sentBefore = client.sent.length;
    failuresBefore = failuresOf(client);
    controller.abort(reason.value);
  };
  client.intercept = async (request, deliver) => {
    const nth = client.sent.length - 1;
    await cluster.sleep(1);
    onStep();
    const response = await (fault?.(request, nth, scene) ?? deliver());
    onStep();
    void cluster.sleep(0.5).then(onStep);
    return response;
  };
  await prepare?.(scene);
  onStep();
  const called = call(scene);
  await called.then(scene.detach, scene.detach);
  if (!controller.signal.aborted) return undefined;
  await cluster.sleep(AFTERMATH_MS);
  const faults = await faultsOf(called, reason);
  for (const { method, target, isRead } of client.sent.slice(sentBefore))
    if (!isRead && method !== undoesBy) faults.push(`sent ${method} ${target}`);
  if (failuresOf(client) > failuresBefore) faults.push("blamed an endpoint");
  return faults.map((each) => `step ${step}, ${each}`);
}

test.each(ABORT_CASES.map(([name, each]) => [name, each] as const))(
  "%s passes on the reason of an abort at any step, writes no more, and blames no endpoint",
  async (_name, abortCase) => {
    const faults: string[] = [];
    let step = 0;
    for (let isReached = true; isReached; step++) {
      for (const reason of foreignErrors()) {
        const found = await cluster.run(() => abortAt(step, abortCase, reason));
        isReached = found !== undefined;
        if (!found) break;
        faults.push(...found);
      }
    }
    expect(faults).toEqual([]);
    expect(step).toBeGreaterThan(3);
  },
);

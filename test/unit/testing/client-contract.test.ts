/** The cases that every runtime's client passes against a cluster, against a test store. */
import { afterAll, afterEach, beforeAll, test } from "bun:test";
import { createTestStore, type TestStore } from "../../../runtimes/testing.ts";
import { contextOf } from "../../e2e/client-suite/context.ts";
import { ControlServer } from "../../e2e/client-suite/control.ts";
import { FEATURE_CASES } from "../../e2e/client-suite/feature-cases.ts";
import { KIND_CASES } from "../../e2e/client-suite/kind-cases.ts";
import { NAMESPACES } from "../../e2e/client-suite/protocol.ts";
import { RUNTIMES } from "../../e2e/client-suite/runtimes.ts";
import { STREAM_CASES } from "../../e2e/client-suite/stream-cases.ts";
import { TRANSACTION_CASES } from "../../e2e/client-suite/transaction-cases.ts";
import { WATCH_CASES } from "../../e2e/client-suite/watch-cases.ts";

const CASES = {
  ...FEATURE_CASES,
  ...STREAM_CASES,
  ...KIND_CASES,
  ...TRANSACTION_CASES,
  ...WATCH_CASES,
};
const HOST = "Bun" in globalThis ? "bun" : "node";

let store: TestStore;
let nodeUrl: string;
const control = new ControlServer({ node: () => ({ url: nodeUrl }) });

beforeAll(async () => {
  store = await createTestStore({ namespaces: NAMESPACES });
  nodeUrl = await store.listen();
  await control.listen(0);
});
afterEach(() => control.closeRelays());
afterAll(async () => {
  control.close();
  await store.close();
});

for (const [number, [name, run]] of Object.entries(CASES).entries()) {
  test(name, async () => {
    const traits = RUNTIMES.find((runtime) => runtime.name.toLowerCase() === HOST)?.traits;
    if (traits === undefined) throw new Error(`There are no traits of ${HOST}`);
    const job = { name, traits, seed: 1, prefix: `${number}:`, nodeUrl, controlUrl: control.url };
    // A case's own client calls the store in the process. Its relays, which inject faults, go through the listener.
    await run({ ...contextOf(job), gyre: store.client() });
  });
}

/**
 * Plays the case that its argument names, and prints the result. It closes nothing, and has no timer of its own. Each
 * case awaits something for longer than a store lingers, and then leaves something that would recur for ever.
 */
import { once } from "node:events";
import process from "node:process";
import { createTestStore } from "../../../runtimes/testing.ts";
import { acquireLock, tryLock } from "../../../src/client/coordination/lock.ts";

const store = await createTestStore({ namespaces: { site: { kind: "atomic" } } });
// Each pause before a reconnect is then the longest possible.
const client = store.client({ namespace: "site", world: { chance: () => 0.999 } });

const CASES: Readonly<Record<string, () => Promise<string>>> = {
  waiter: async () => {
    await tryLock(client, "job", { leaseMs: 3_000 });
    return await acquireLock(client, "job", { waitMs: 4_500 }).then(
      () => "acquired",
      (error: Error) => error.name,
    );
  },
  loss: async () => {
    const lock = await tryLock(client, "job", { leaseMs: 5_000 });
    store.outage();
    await once(lock?.signal as AbortSignal, "abort");
    return lock?.signal.reason.name;
  },
  watch: async () => {
    const mirror = await client.mirror("");
    const end = store.outage();
    // This leaves 4 s of a pause.
    await store.advance(20_000);
    end();
    await client.put("k", "seen");
    await mirror.synced();
    store.outage();
    return String(mirror.getText("k"));
  },
};

console.log(await CASES[String(process.argv[2])]?.());

/** Calls a second of 256 callers that share a client, with and without coalescing. The two alternate. */
import { createClient, type GyreClient } from "../../src/client/client.ts";
import { coalesce } from "../../src/client/coalesce/coalesce.ts";
import { median } from "../usual.ts";
import { prepareKeys } from "./batch-rate.ts";
import { VALUE } from "./batches.ts";
import { type Bench, type Comparison, whole } from "./comparison.ts";

const CALLERS = 256;
const KEYS = 10_000;

export async function coalescingToPlain({ servers, seconds, rounds }: Bench): Promise<Comparison> {
  await prepareKeys(servers, KEYS);
  const endpoints = servers.map(({ port }) => `http://127.0.0.1:${port}`);
  let failed = 0;
  const rateOf = async (client: GyreClient): Promise<number> => {
    const startMs = performance.now();
    let done = 0;
    const caller = async (): Promise<void> => {
      while (performance.now() < startMs + seconds * 1000) {
        const key = `key-${Math.floor(Math.random() * KEYS)}`;
        const call = Math.random() < 0.5 ? client.getText(key) : client.put(key, VALUE);
        if (await call.catch(() => undefined)) done++;
        else failed++;
      }
    };
    await Promise.all(Array.from({ length: CALLERS }, caller));
    return (done * 1000) / (performance.now() - startMs);
  };
  // With a bound on its connections, the plain client would send batches too.
  const plain = createClient({ endpoints, connections: Number.POSITIVE_INFINITY });
  const coalescing = createClient({ endpoints, coalesce });
  const off: number[] = [];
  const on: number[] = [];
  for (let round = 0; round <= rounds; round++) {
    off.push(await rateOf(plain));
    on.push(await rateOf(coalescing));
  }
  // The first round is the warm-up.
  const [onRate, offRate] = [median(on.slice(1)), median(off.slice(1))];
  return {
    title: `calls a second of ${CALLERS} callers, coalescing on to off`,
    measured: `${whole(onRate)} to ${whole(offRate)}`,
    ratio: onRate / offRate,
    goal: "3 or more",
    failed,
  };
}

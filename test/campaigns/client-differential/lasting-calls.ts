/** The calls that go on over time: streams, watches and locks. */
import type { GyreClient } from "../../../src/client/client.ts";
import type { ClientWorld } from "../../../src/client/contract/http.ts";
import { withLock } from "../../../src/client/coordination/lock.ts";
import type { Maker } from "./calls.ts";

/** The first two chunks of a large stream exceed what the client keeps for a retry. */
const CHUNK_BYTES = { small: 10, large: 140_000 };
const CHUNKS = 3;
const CHUNK_MS = 3;
const CONTENDERS = [0, 1];
const WORK_MS = 50;
/** After its wait, a lock ends its last attempt, reads the holder, and undoes its writes. */
const GIVE_UP_MS = 10_000;

function sleep(client: GyreClient, delayMs: number): Promise<void> {
  return (client as GyreClient & { readonly time: ClientWorld }).time.sleep(delayMs);
}

const putStream: Maker = (pick, id) => {
  const size = pick(["small", "small", "large"] as const);
  return {
    name: "put of a stream",
    options: { size },
    namespace: size === "large" ? "plain" : pick(["plain", "atomic"]),
    initial: [pick(["missing", "number"])],
    run: (client, [key], more) => {
      // It reuses its buffer, and is slow enough for a read to be open when an attempt fails.
      async function* source(): AsyncGenerator<Uint8Array> {
        const buffer = new Uint8Array(CHUNK_BYTES[size]);
        for (let chunk = 0; chunk < CHUNKS; chunk++) {
          yield buffer.fill(65 + id + chunk);
          await sleep(client, CHUNK_MS);
        }
      }
      return [client.put(key.name, source(), more)];
    },
  };
};

const getStream: Maker = (pick) => ({
  name: "getStream",
  namespace: pick(["plain", "atomic"]),
  initial: [pick(["missing", "number", "expiring"])],
  isRead: true,
  run: (client, [key], more) => [
    client.getStream(key.name, more).then(async (got) => {
      const chunks = got && (await Array.fromAsync(got.body as AsyncIterable<Uint8Array>));
      return got && { ...got, body: String.fromCharCode(...(chunks ?? []).flatMap((c) => [...c])) };
    }),
  ],
});

const watch: Maker = (pick) => ({
  name: "watch",
  namespace: pick(["plain", "atomic"]),
  initial: [pick(["missing", "number", "replaced"])],
  isRead: true,
  lasting: "watch",
  run: (client, [key], { namespace }) => {
    const untilSync = async (): Promise<string | undefined> => {
      let text: string | undefined;
      for await (const event of client.watch({
        key: key.name,
        namespace,
        state: true,
        values: true,
      })) {
        if (event.type === "sync") return text;
        text = event.type === "put" ? event.value?.text() : undefined;
      }
      throw new Error("The watch has ended");
    };
    return [untilSync()];
  },
});

const locks: Maker = () => ({
  name: "locks of one key",
  namespace: "atomic",
  initial: ["missing"],
  isCrowd: true,
  hasEqualParts: true,
  lasting: "lock",
  // A lock that could not be released stays until its lease ends, so the key shows nothing.
  parts: CONTENDERS.map(() => ({ keys: [] })),
  run: (client, [key], { namespace, timeoutMs }) => {
    const waitMs = timeoutMs && timeoutMs - GIVE_UP_MS;
    let holders = 0;
    const work = async (): Promise<string> => {
      if (++holders > 1) throw new Error("Two hold the lock");
      await sleep(client, WORK_MS);
      holders--;
      return "done";
    };
    return CONTENDERS.map(() => withLock(client, key.name, work, { namespace, waitMs }));
  },
});

export const LASTING: readonly Maker[] = [putStream, putStream, getStream, watch, locks];

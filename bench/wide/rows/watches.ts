/** Watches and mirrors. */
import type { GyreClient } from "../../../src/client/client.ts";
import { expectLength, padded, repeat, SMALL, short, VALUE } from "../calls.ts";
import { etcdFilled, filled, QUEUED, queueOf } from "../data.ts";
import type { Job, Row } from "../row.ts";

type OnPut = (key: string) => void;
type End = () => unknown;

/** Resolves at the first sync mark. A watch that fails later ends the benchmark. */
function watch(client: GyreClient, prefix: string, onPut?: OnPut): Promise<End> {
  const abort = new AbortController();
  const follow = async (onSync: (end: End) => void): Promise<void> => {
    const options = { prefix, values: onPut !== undefined, signal: abort.signal };
    for await (const event of client.watch(options)) {
      if (event.type === "sync") onSync(() => abort.abort());
      else if (event.type === "put") onPut?.(event.key);
    }
  };
  return new Promise((resolve) => void follow(resolve));
}

function openRow(count: number): Row {
  return {
    name: `watch-open-${short(count)}`,
    async gyre(gyre) {
      const client = await filled(gyre, count);
      return { call: async () => (await watch(client, "k:"))() };
    },
    async etcd(etcd) {
      const prefix = await etcdFilled(etcd, count);
      return { call: async () => (await etcd.api.watch().prefix(prefix).create()).cancel() };
    },
  };
}

/** A call ends when every watcher has seen its put. */
async function putToWatchers(
  watchers: number,
  open: (onPut: OnPut) => Promise<End>,
  put: (key: string) => Promise<unknown>,
): Promise<Job> {
  const waiting = new Map<string, { left: number; resolve: (value?: unknown) => void }>();
  const onPut: OnPut = (key) => {
    const call = waiting.get(key);
    if (call !== undefined && --call.left === 0) call.resolve(waiting.delete(key));
  };
  const ends: End[] = [];
  await repeat(watchers, 4, async () => ends.push(await open(onPut)));
  return {
    call(serial) {
      const key = `w:${serial}`;
      const seen = new Promise((resolve) => waiting.set(key, { left: watchers, resolve }));
      return Promise.all([seen, put(key)]);
    },
    close: () => Promise.all(ends.map((end) => end())),
  };
}

function watchersRow(watchers: number): Row {
  return {
    name: `put-to-${watchers}-watchers`,
    callers: SMALL.callers,
    warmUps: watchers > 1 ? 200 : SMALL.warmUps,
    gyre: ({ client }) =>
      putToWatchers(
        watchers,
        (onPut) => watch(client, "w:", onPut),
        (key) => client.put(key, VALUE),
      ),
    etcd({ api }) {
      const open = async (onPut: OnPut): Promise<End> => {
        const watcher = await api.watch().prefix("w:").create();
        watcher.on("put", ({ key }) => onPut(String(key)));
        return () => watcher.cancel();
      };
      return putToWatchers(watchers, open, (key) => api.put(key).value(VALUE).exec());
    },
  };
}

function startsOfMirror(client: GyreClient, prefix: string, count: number): Job {
  return {
    async call() {
      await using mirror = await client.mirror(prefix);
      await expectLength(mirror.keys(), count);
    },
  };
}

/** `count` is a power of ten. etcd has no mirror, so it reads the range. */
function mirrorRows(count: number): Row[] {
  const digits = padded(0).slice(`${count - 1}`.length);
  return [
    {
      name: `mirror-${short(count)}/key`,
      keys: count,
      gyre: async (gyre) => startsOfMirror(await filled(gyre, 100_000), `k:${digits}`, count),
      async etcd(etcd) {
        const prefix = (await etcdFilled(etcd, 100_000)) + digits;
        return {
          call: () =>
            expectLength(etcd.api.getAll().prefix(prefix).strings().then(Object.keys), count),
        };
      },
    },
    {
      name: `mirror-${short(count)}-synced`,
      async gyre(gyre) {
        const mirror = await (await filled(gyre, 100_000)).mirror(`k:${digits}`);
        return { call: () => mirror.synced(), close: () => mirror.close() };
      },
    },
  ];
}

export const WATCH_ROWS: readonly Row[] = [
  ...[1_000, 100_000].map(openRow),
  ...[1, 100].map(watchersRow),
  ...[100, 10_000].flatMap(mirrorRows),
  {
    name: "mirror-behind-50k-deleted",
    gyre: async (gyre) => startsOfMirror(await queueOf(gyre, 50_000, "deleted"), "job:", QUEUED),
  },
];

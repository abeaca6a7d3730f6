/** Schedules about the stream and the client (rules 17 and 19 of docs/internals/watch.md). */

import type { ClientWorld } from "../../../src/client/contract/http.ts";
import type { WatchEvent } from "../../../src/client/contract/watch-types.ts";
import { connect } from "../../../src/client/watch/connection.ts";
import { sleep } from "../../../src/env/worker.ts";
import { urlOf } from "../client-call.ts";
import { Token } from "../watch/token.ts";
import { D, type Schedule, Z } from "./schedule.ts";
import type { Stage } from "./stage.ts";
import { OWNERS, watchWorld, withReaders } from "./watch-stage.ts";

/** Longer than any schedule. */
const PATIENCE_MS = 3_600_000;

/** The real client's connection to D, because the simulator's readers date marks themselves. Each call reads an event. */
function watchAtD(stage: Stage): () => Promise<WatchEvent> {
  const { clock } = stage.world;
  const node = stage.world.node(D).process?.node;
  if (!node) throw new Error("D does not run");
  const { signal } = new AbortController();
  const world: ClientWorld = {
    fetch: async (url, init) => await node.fetch(new Request(url, init)),
    nowMs: () => clock.monotonicMs(),
    sleep: (delayMs) => sleep(clock, delayMs),
    timeout: () => signal,
    chance: () => 0,
  };
  const events = connect({
    world,
    headers: {},
    signal,
    scope: {},
    hasGivenFetch: true,
    onHeaders: () => undefined,
    endpoint: urlOf(D, "", ""),
    target: "/v1/watch/default?state=true&beat=1",
    lastEventId: undefined,
    numbers: "value",
    prefix: "",
    timeoutMs: PATIENCE_MS,
    silenceMs: () => PATIENCE_MS,
  });
  return async () => {
    let hasArrived = false;
    const note = (): void => {
      hasArrived = true;
    };
    const next = events.next();
    next.then(note, note);
    await stage.until("the client gets an event", () => hasArrived);
    const { done, value } = await next;
    if (done) throw new Error("The stream has ended");
    return value;
  };
}

export const WATCH_CLIENT_SCHEDULES = [
  {
    // A token is revoked while its stream is open.
    name: "watch-revoked",
    owners: OWNERS,
    world: watchWorld({ hasToken: true }),
    play: withReaders(async (stage, watch) => {
      const token = await Token.create(stage.world);
      const reader = await watch.absentReader();
      reader.token = token;
      reader.connect(D);
      await watch.marks();
      token.revokeAt(Z);
      await stage.expect("the stream ends", () => reader.node === null);
    }),
  },
  {
    // A mark is queued before a write, and reaches the client long after it.
    name: "watch-late-mark",
    owners: OWNERS,
    world: watchWorld(),
    async play(stage) {
      const next = watchAtD(stage);
      await next();
      await stage.allow();
      await stage.write(OWNERS);
      const writtenMs = stage.world.nowMs;
      await stage.allow();
      const mark = await next();
      if (mark.type !== "sync") throw new Error(`The client gets "${mark.type}" instead of a mark`);
      if (mark.monotonicMs <= writtenMs) return;
      stage.world.violate("watch-marks", "the client dates a mark after a write that it lacks");
    },
  },
] as const satisfies readonly Schedule[];

/**
 * Schedules about admission control. They flood a node with keys that the ledger does not follow, so they judge the
 * responses themselves.
 */
import { utf8Encode } from "../../../src/core/base/bytes.ts";
import { urlOf } from "../client-call.ts";
import { askAndWait, membersNotUp } from "../forming.ts";
import type { SimOptions } from "../options.ts";
import type { World } from "../world.ts";
import { A, B, NETWORK, type Schedule, Z } from "./schedule.ts";
import type { Stage } from "./stage.ts";

const TIMEOUT_MS = 400;
const THREE = {
  nodes: 3,
  regions: 1,
  copies: 3,
  requestTimeoutMs: TIMEOUT_MS,
  network: { ...NETWORK, jitter: 0 },
} as const satisfies Partial<SimOptions>;
/** A few round trips. */
const PROMPT_MS = 20;

interface Sent {
  readonly key: string;
  /** 0 until there is a response. */
  status: number;
  code: string;
  tookMs: number;
}

/** Sends a request to A, in the present turn. `path` follows `/v1/`. */
function send(world: World, method: string, path: string, isGone = () => false): Sent {
  const sent = { key: path.replace(/^.*\/|\?.*$/g, ""), status: 0, code: "", tookMs: 0 };
  const sinceMs = world.nowMs;
  const init = { method, body: method === "PUT" ? "value" : null };
  const request = new Request(urlOf(A, `/v1/${path}`, ""), init);
  const run = async (): Promise<void> => {
    const response = await world.node(A).process?.node?.fetch(request, { isGone });
    sent.tookMs = world.nowMs - sinceMs;
    if (response?.status === 503) sent.code = ((await response.json()) as Sent).code;
    sent.status = response?.status ?? -1;
  };
  run().catch((error: unknown) => world.violate("overload", `${path} fails: ${error}`));
  return sent;
}

function puts(world: World, count: number, name: string, isGone?: () => boolean): Sent[] {
  return Array.from({ length: count }, (_, n) =>
    send(world, "PUT", `kv/loud/${name}-${n}`, isGone),
  );
}

function untilAnswered(stage: Stage, all: readonly Sent[]): Promise<void> {
  return stage.until("all have a response", () => all.every(({ status }) => status !== 0));
}

function demand(world: World, isTrue: boolean, claim: string): void {
  if (!isTrue) world.violate("overload", `it is not true that ${claim}`);
}

function isPrompt({ status, tookMs }: Sent): boolean {
  return status < 500 && tookMs <= PROMPT_MS;
}

type Play = (stage: Stage, world: World, isStored: (put: Sent) => boolean) => Promise<void>;

/** Plays with windows of this size, and with two namespaces that are gone before the final checks. */
function withWindow(units: number, play: Play): Schedule["play"] {
  return async (stage) => {
    const { world } = stage;
    const create = { method: "PUT", body: "{}" };
    await askAndWait(world, A, "/v1/namespaces/quiet", create);
    const namespace = (await askAndWait(world, A, "/v1/namespaces/loud", create))["id"] as number;
    stage.letWritesReach([Z, A, B]);
    await stage.allow();
    world.overload.limitUnits = units;
    await play(stage, world, ({ key }) =>
      world.nodes.some((node) => node.rowOf({ namespace, bytes: utf8Encode(key) }) !== undefined),
    );
    world.overload.stop();
    for (const name of ["loud", "quiet"]) {
      await untilAnswered(stage, [send(world, "DELETE", `namespaces/${name}`)]);
    }
  };
}

/** Overload alone must look like no fault to the cluster. */
async function judgeCalm(stage: Stage): Promise<void> {
  const { world } = stage;
  await stage.allow();
  const hints = world.nodes.map(({ process }) => process?.node?.counters.hintsStored ?? 0);
  demand(world, Math.max(...hints) === 0, "no hint was stored");
  demand(world, !world.counts.has("log member-suspected"), "no member was suspected");
  demand(world, (await membersNotUp(world)).length === 0, "all members are up");
}

export const OVERLOAD_SCHEDULES = [
  {
    // Twice as many puts arrive as can finish in time. Others ask while they wait.
    name: "flood",
    owners: null,
    world: THREE,
    play: withWindow(2, async (stage, world, isStored) => {
      const flood = puts(world, 600, "flood");
      const left = puts(world, 10, "left", () => true);
      await stage.allow(undefined, 120);
      const newcomer = send(world, "PUT", "kv/loud/newcomer");
      await stage.allow(undefined, 1);
      const quiet = send(world, "PUT", "kv/quiet/other");
      const behind = puts(world, 100, "behind");
      const operator = send(world, "GET", "namespaces/loud");
      const all = [...flood, ...left, ...behind, newcomer, quiet, operator];
      await untilAnswered(stage, all);
      await judgeCalm(stage);
      const refused = all.filter(({ status }) => status >= 500);
      if (!flood.some(({ status }) => status === 503)) throw new Error("No put was refused");
      demand(world, !left.some(isStored), "nothing was done for gone clients");
      demand(world, !refused.some(isStored), "refused puts had no effect");
      const isPlain = refused.every(({ code }) => code === "overloaded");
      demand(world, isPlain, "each failure is `overloaded`, and none indeterminate or `not_ready`");
      demand(world, isPrompt(newcomer), "a standing queue serves the newest first");
      demand(world, isPrompt(quiet), "a quiet namespace does not wait for a loud one");
      demand(world, operator.tookMs === 0, "administration does not wait");
    }),
  },
  {
    // Puts that need a silent owner fill the window.
    name: "stuck-window",
    owners: null,
    world: { ...THREE, requestTimeoutMs: 2_000 },
    play: withWindow(1, async (stage, world) => {
      stage.traffic.hold(({ kind, to }) => kind === "write" && to === Z);
      const stuck = [0, 1].map((n) => send(world, "PUT", `kv/loud/stuck-${n}?consistency=all`));
      const get = send(world, "GET", "kv/loud/absent");
      await stage.allow(undefined, 300);
      const put = send(world, "PUT", "kv/loud/free");
      await untilAnswered(stage, [...stuck, get, put]);
      demand(world, isPrompt(get), "a get does not wait for puts");
      demand(world, put.status === 204 && put.tookMs < 1_000, "stuck puts leave the window");
      const isInTime = stuck.every(({ tookMs }) => tookMs <= 2_000 + PROMPT_MS);
      demand(world, isInTime, "the time in the queue counts against the timeout");
    }),
  },
  {
    // The window holds one put between nearby nodes. These are 200 ms apart.
    name: "distant-window",
    owners: null,
    world: { ...THREE, requestTimeoutMs: 2_000, network: { ...THREE.network, nearMs: 100 } },
    play: withWindow(1, async (stage, world) => {
      const burst = puts(world, 24, "far");
      await untilAnswered(stage, burst);
      const isFast = burst.every(({ status, tookMs }) => status === 204 && tookMs < 600);
      demand(world, isFast, "a burst takes about one round trip");
    }),
  },
  {
    // No peer responds to a scan, so each list that starts stays in flight.
    name: "many-lists",
    owners: null,
    world: THREE,
    play: withWindow(128, async (stage, world) => {
      const held = stage.traffic.hold(({ kind }) => kind === "scan");
      const lists = Array.from({ length: 8 }, () => send(world, "GET", "keys/loud"));
      await stage.allow(undefined, 1);
      const started = world.node(A).process?.node?.counters.lists;
      held.lift();
      await untilAnswered(stage, lists);
      demand(world, started === 1, "a list pays for a full page");
      demand(world, !lists.some(({ status }) => status !== 200), "all lists succeed");
    }),
  },
  {
    // A's timers do not run for two seconds, while it takes one request after another.
    name: "long-turn",
    owners: null,
    world: THREE,
    play: withWindow(128, async (stage, world) => {
      world.node(A).process?.stall(2_000);
      const requests: Sent[] = [];
      for (let n = 0; n < 15; n++) {
        requests.push(send(world, "GET", "namespaces"));
        await stage.allow(undefined, 100);
      }
      await untilAnswered(stage, requests);
      demand(world, requests.every(isPrompt), "a busy node does not take itself for a paused one");
    }),
  },
] as const satisfies readonly Schedule[];

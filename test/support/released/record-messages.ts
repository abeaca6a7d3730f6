/** Runs the simulator of a source tree, and records what its nodes say to each other. The result is deterministic. */
import { encode } from "@msgpack/msgpack";
import type {
  MessageKind,
  WireFields,
  WireValue,
} from "../../../src/cluster/peers/wire/peer-channel.ts";
import { bytesToHex } from "../../../src/core/base/bytes.ts";
import { LARGE_VALUE_BYTES } from "../../../src/core/base/limits.ts";
import type { Schedule } from "../../simulation/directed/schedule.ts";
import type { Stage } from "../../simulation/directed/stage.ts";
import type { Profile } from "../../simulation/profile.ts";

/** Longer exchanges would make the golden files unwieldy. */
const EXCHANGE_BYTES_MAX = 1_500;
const EXCHANGES_PER_KIND = 10;
/** Later items of a list only repeat the earlier ones. */
const ITEMS_COMPARED = 24;

const SEEDS: readonly (readonly [Profile, number])[] = [
  ["smoke", 12],
  ["ring-smoke", 6],
  ["atomic", 6],
  ["watch", 4],
  ["machines", 2],
  ["transactions", 4],
];
const SCHEDULES = [
  ...["hints-only", "only-copy", "parting-hint", "restore-after-reap", "sliced-reads"],
  ...["orphaned-vote", "successor-recovers", "watch-expiry", "watch-between-pages"],
];

const IDLE: Schedule = { name: "idle", owners: null, play: (stage) => stage.allow() };

export interface Recorded {
  readonly request: string;
  readonly response: string;
  /** The types that it has at each position. */
  readonly features: ReadonlySet<string>;
}

type Send = (
  to: string,
  kind: MessageKind,
  fields: WireFields,
  ...rest: unknown[]
) => Promise<WireFields>;

/** By kind, a few exchanges that differ in form. The paths and identifiers here must exist in the previous release and today. */
export async function recordMessages(root: string): Promise<Map<MessageKind, Recorded[]>> {
  const load = (path: string) => import(`${root}${path}.ts`);
  const { PeerClient } = await load("src/cluster/peers/peer-client");
  const { runSeed } = await load("test/simulation/run-seed");
  const directed = await load("test/simulation/directed/run-schedule");
  const hasher = await (await load("runtimes/system/system-hasher")).createSystemHasher();
  const recorded = new Map<MessageKind, Map<string, Recorded>>();
  const client: { send: Send; sendTo: Send } = PeerClient.prototype;
  client.send = recording(client.send, recorded);
  client.sendTo = recording(client.sendTo, recorded);

  for (const [profile, seeds] of SEEDS) {
    for (let seed = 1; seed <= seeds; seed++) await runSeed(seed, hasher, { profile });
  }
  const schedules: Schedule[] = directed.SCHEDULES.filter(({ name }: Schedule) =>
    SCHEDULES.includes(name),
  );
  const { urlOf } = await load("test/simulation/client-call");
  const { RING } = await load("test/simulation/directed/schedule");
  const joining: Schedule = {
    ...IDLE,
    world: { nodes: 4, copies: 3, ring: { ...RING, founders: 3 } },
    // An empty cluster freezes before it admits a node.
    play: (stage) => {
      stage.world.node(3).part = "here";
      stage.world.boot(3);
      return stage.allow(() => false, 20_000);
    },
  };
  for (const schedule of [...schedules, operatorSchedule(urlOf), joining]) {
    await directed.runSchedule(schedule, 1, hasher);
  }

  // Only the nodes of a restored cluster ask for `holdings`.
  const { RestoreGaps } = await load("src/replication/replica/restore-gaps");
  const isChecking = Object.getOwnPropertyDescriptor(RestoreGaps.prototype, "isChecking") ?? {};
  Object.defineProperty(RestoreGaps.prototype, "isChecking", { get: () => true });
  await directed.runSchedule(IDLE, 1, hasher);
  Object.defineProperty(RestoreGaps.prototype, "isChecking", isChecking);

  return new Map([...recorded].map(([kind, forms]) => [kind, mostVaried([...forms.values()])]));
}

/** Keeps the shortest exchange of each form. */
function recording(send: Send, recorded: Map<MessageKind, Map<string, Recorded>>): Send {
  return function (this: unknown, to, kind, fields, ...rest) {
    const asked = encode(fields);
    const features = featuresOf(fields, "request");
    const note = (response: WireFields): void => {
      const given = encode(response);
      if (asked.length + given.length > EXCHANGE_BYTES_MAX) return;
      const all = [...features, ...featuresOf(response, "response")];
      const one = {
        request: bytesToHex(asked),
        response: bytesToHex(given),
        features: new Set(all),
      };
      const forms = recorded.get(kind) ?? new Map<string, Recorded>();
      const known = forms.get(all.join());
      if (known === undefined || lengthOf(one) < lengthOf(known)) forms.set(all.join(), one);
      recorded.set(kind, forms);
    };
    const sent = send.call(this, to, kind, fields, ...rest);
    sent.then(note, () => undefined);
    return sent;
  };
}

function lengthOf({ request, response }: Recorded): number {
  return request.length + response.length;
}

/** Flags, small numbers and words count by their value, because they often select what follows. */
export function featuresOf(value: WireValue, path: string): string[] {
  if (Array.isArray(value)) {
    const items: WireFields = value.slice(0, ITEMS_COMPARED);
    return [`${path} list`, ...items.flatMap((item, at) => featuresOf(item, `${path}.${at}`))];
  }
  if (value instanceof Uint8Array) return [`${path} bytes`];
  const isTag = /^(?:null|true|false|[0-4]|[a-z-]+)$/.test(String(value));
  const isFirst = path.endsWith(".0");
  return [`${path} ${isTag && (isFirst || typeof value !== "number") ? value : typeof value}`];
}

/** Repeatedly takes the exchange that shows the most new features for its length. */
function mostVaried(all: readonly Recorded[]): Recorded[] {
  const shown = new Set<string>();
  const gainOf = (one: Recorded): number =>
    [...one.features].filter((feature) => !shown.has(feature)).length / lengthOf(one);
  const chosen: Recorded[] = [];
  while (chosen.length < EXCHANGES_PER_KIND) {
    const best = all.reduce((a, b) => (gainOf(b) > gainOf(a) ? b : a));
    if (gainOf(best) === 0) break;
    chosen.push(best);
    for (const feature of best.features) shown.add(feature);
  }
  return chosen;
}

type UrlOf = (node: number, path: string, query: string) => string;

/** The messages that only an operator or an unusual client causes. */
function operatorSchedule(urlOf: UrlOf): Schedule {
  const play = async (stage: Stage): Promise<void> => {
    const { world } = stage;
    const call = async (
      node: number,
      method: string,
      path: string,
      body?: unknown,
      headers = {},
    ) => {
      const text = typeof body === "string" ? body : JSON.stringify(body);
      const request = new Request(urlOf(node, path, ""), { method, headers, body: text ?? null });
      let isOver = false;
      void Promise.resolve(world.node(node).process?.node?.fetch(request))
        .then((response) => response?.arrayBuffer())
        .finally(() => (isOver = true));
      await world.clock.runUntil(() => isOver, 20_000, path);
    };
    stage.traffic.liftAll();
    const large = "v".repeat(LARGE_VALUE_BYTES + 8);
    for (const { index } of world.nodes) {
      await call(index, "PUT", `/v1/namespaces/a${index}`, { kind: "counters", windowSeconds: 60 });
      await call(index, "PUT", `/v1/namespaces/b${index}`, {
        conflict: "siblings",
        defaultTtlSeconds: 9,
      });
      await call(index, "DELETE", `/v1/namespaces/a${index}`);
      await call(index, "PUT", "/v1/kv/default/large", large);
      await call(index, "GET", "/v1/kv/default/large");
      await call(index, "PUT", "/v1/kv/default/large", `${large}${large}`, { "if-match": '"0"' });
      await call(index, "GET", "/v1/cluster/explain/default/large");
      await stage.call(index, (control) => control.setCopyRate(1_000_000));
    }
    await call(0, "GET", "/v1/cluster/traffic");
    await call(0, "POST", "/v1/cluster/accept-gaps");
    await call(0, "POST", "/v1/tokens", { name: "admin", grants: [{ allow: ["admin"] }] });
    world.crash(1);
    world.boot(1);
    await stage.allow();
  };
  return { name: "operator", owners: null, world: { nodes: 6, regions: 2, copies: 3 }, play };
}

/**
 * The coordinator's death before and after each step. Many transactions are stopped at one node, each at its own point,
 * and one `kill -9` then ends them all. The sweepers are off meanwhile, so the databases show whether each point was
 * hit, and nothing helps the request that is to resolve it.
 */
import { createClient, type GyreClient } from "../../../../src/client/client.ts";
import { parallel, until } from "../../../support/harness/requests.ts";
import { ATOMIC, type Scene } from "../atomic/scene.ts";
import type { ChaosCluster } from "../chaos-cluster.ts";
import type { ChaosNode } from "../chaos-node.ts";
import { PREFIX as WATCHED } from "../watch/writers.ts";
import { Bank, Directory, type Group } from "./groups.ts";
import type { Journal, Request, Snapshot } from "./journal.ts";
import { newestOf, reportUnswept, rowsOf } from "./pending.ts";
import { POINTS, type Point } from "./points.ts";
import { AIMED, type Ambush, TrapFiles } from "./traps.ts";

/** What meets the dead coordinator's keys first. After `restart` and `sweeper`, no request does. */
type Resolver = "get" | "write" | "retry" | "watch" | "sweeper" | "restart";

interface Case {
  readonly name: string;
  readonly point: Point;
  readonly resolver: Resolver;
  readonly before: Snapshot;
  /** In the order of the operations. */
  readonly keys: readonly [string, string, string];
  readonly request: Request;
}

const AT_ONCE = 8;
/** The two nodes of one region, so that every key keeps a majority. */
const VICTIMS = [0, 1] as const;
const SURVIVORS = [2, 3, 4, 5];
const NEVER_HAD = '"1"';

export class Deaths {
  readonly #scene: Scene;
  readonly #cluster: ChaosCluster;
  readonly #journal: Journal;
  readonly #cases: Case[] = [];
  /** The calls to the victims. */
  readonly #calls: Promise<unknown>[] = [];
  #turn = 0;

  constructor(scene: Scene, cluster: ChaosCluster, journal: Journal) {
    this.#scene = scene;
    this.#cluster = cluster;
    this.#journal = journal;
  }

  /** `watch` starts the readers of the watched prefix, and resolves when they have its state. */
  async run(watch: () => Promise<void>): Promise<void> {
    await this.#die(["restart"]);
    await Promise.all(this.#cluster.nodes.map((node) => node.kill()));
    await this.#sweep();

    const cases = await this.#die(["get", "write", "retry", "watch", "sweeper"]);
    await parallel(cases, 4 * AT_ONCE, (each) => this.#resolve(each));
    await watch();
    this.#checkResolved(cases);
    await this.#sweep();
  }

  /** `applied`: the ids of the transactions that took effect. */
  check(applied: ReadonlySet<string>): string {
    for (const { name, point, resolver, request } of this.#cases) {
      const wanted = resolver === "retry" ? !point.isDoomed : point.isCommitted === true;
      if (applied.has(request.sent.id) !== wanted)
        this.#scene.report("fate", name, wanted ? "took no effect" : "took effect");
    }
    return `deaths: ${this.#cases.length} transactions lost their coordinator, at ${POINTS.length} points`;
  }

  /** Leaves the victims dead, and all sweepers off. */
  async #die(resolvers: readonly Resolver[]): Promise<Case[]> {
    const cases = await this.#prepare(resolvers);
    await reportUnswept(this.#scene, this.#cluster);
    for (const node of this.#cluster.nodes) filesOf(node).sweeps = false;
    await this.#ambush(
      VICTIMS[0],
      cases.map((each) => ({ ...ambushOf(each, each.point.stops), request: each.request })),
    );
    await this.#ambush(
      VICTIMS[1],
      cases.flatMap((each) => {
        const { point, before, keys } = each;
        if (point.secondStop === undefined) return [];
        const request = this.#journal.rewrite(before, keys[1]);
        return [{ ...ambushOf(each, [point.secondStop]), request }];
      }),
    );
    const held = newestOf(rowsOf(this.#cluster));
    for (const { name, point, keys } of cases) {
      const found = keys.map((key) => held.get(key)?.join("+") ?? "");
      const wanted = keys.map((_, i): string => (point.intents.includes(i) ? "intent" : ""));
      if (point.hasDecision) wanted[0] = "decision";
      if (found.join() !== wanted.join())
        this.#scene.report("aim", name, `the keys hold [${found}], want [${wanted}]`);
    }
    this.#cases.push(...cases);
    return cases;
  }

  async #prepare(resolvers: readonly Resolver[]): Promise<Case[]> {
    const plans = resolvers.flatMap((resolver) =>
      POINTS.flatMap((point) => {
        const prefix = `${resolver === "watch" ? WATCHED : ""}${AIMED}${resolver}/${point.name}/`;
        const groups: Group[] = [new Bank(prefix, 3), new Directory(prefix, 1, 2)];
        return groups.map((group) => ({ resolver, point, group }));
      }),
    );
    const cases: Case[] = [];
    await parallel(plans, AT_ONCE, async ({ resolver, point, group }) => {
      const client = this.#survivor();
      await this.#journal.open(client, group);
      const before = await until("a snapshot", () => this.#journal.snapshot(client, group));
      const operations = group.first(before.state);
      const [name = "", second = "", third = ""] = operations.map(({ key }) => key);
      const sent = point.isDoomed
        ? this.#journal.transaction(
            { ...before, etags: new Map([...before.etags, [third, NEVER_HAD]]) },
            operations.map((each) => (each.op === "create" ? { ...each, op: "put" } : each)),
            "dated",
          )
        : this.#journal.transaction(before, operations, "dated");
      cases.push({ name, point, resolver, before, keys: [name, second, third], request: sent });
    });
    return cases;
  }

  /** Sends each request to the node, and kills it when all are stopped. @throws Error if a trap never springs. */
  async #ambush(
    number: number,
    targets: readonly (Ambush & { readonly request: Request })[],
  ): Promise<void> {
    const node = this.#cluster.node(number);
    const files = filesOf(node);
    files.arm(targets.map(({ keys, traps }) => ({ keys, traps })));
    await parallel(targets, AT_ONCE, async (target) => {
      const client = createClient({
        endpoints: [node.url],
        namespace: ATOMIC,
        retries: 0,
        // Each stopped request keeps its connection, and there are more of them than the default bound allows.
        connections: Number.POSITIVE_INFINITY,
      });
      this.#calls.push(target.request.send(client));
      const what = `node ${number} to reach ${JSON.stringify(target.traps)}`;
      await until(what, () => files.hasSprung(target) || undefined, 20_000, 20);
    });
    await node.kill();
    files.arm([]);
    await Promise.all(this.#calls.splice(0));
  }

  async #resolve({ name, point, resolver, before, keys, request }: Case): Promise<void> {
    const client = this.#survivor();
    const expect = (what: string, found: unknown, wanted: unknown): void => {
      if (found !== wanted) this.#scene.report(resolver, name, `${what}: ${found}, want ${wanted}`);
    };
    if (resolver === "get") {
      for (const key of keys.toReversed()) {
        const value = point.isCommitted ? request.sent.values[key] : before.state.get(key);
        expect(key, await this.#journal.get(client, key), value ?? null);
      }
    } else if (resolver === "write") {
      const outcome = await this.#journal.rewrite(before, keys[1]).send(client);
      expect("a write on the old ETag", outcome, point.isCommitted ? "refused" : "committed");
    } else if (resolver === "retry") {
      expect("the retry", await request.send(client), point.isDoomed ? "refused" : "committed");
    }
  }

  #checkResolved(cases: readonly Case[]): void {
    const held = newestOf(rowsOf(this.#cluster));
    for (const each of cases) {
      const { name, resolver } = each;
      const locked = freedIn(each).filter((key) => held.get(key)?.includes("intent"));
      if (locked.length > 0) this.#scene.report(resolver, name, `left an intent on ${locked}`);
    }
  }

  /** Starts the sweepers and the dead nodes, and sends no request for a key until nothing is left. */
  async #sweep(): Promise<void> {
    for (const node of this.#cluster.nodes) filesOf(node).sweeps = true;
    await this.#cluster.heal();
    await this.#cluster.untilAllUp(60_000);
    await reportUnswept(this.#scene, this.#cluster);
  }

  /** It knows one node, so the death of the others costs it nothing. */
  #survivor(): GyreClient {
    const { url } = this.#cluster.node(SURVIVORS[this.#turn++ % SURVIVORS.length] ?? 0);
    return createClient({ endpoints: [url], namespace: ATOMIC, timeoutMs: 20_000 });
  }
}

/** The keys that the resolver must leave without an intent. A get aborts nothing. */
function freedIn({ point, resolver, keys }: Case): readonly string[] {
  if (resolver === "write") return [keys[1]];
  if (resolver === "get" && point.isCommitted) return keys;
  return resolver === "retry" && !point.isDoomed ? keys : [];
}

function filesOf(node: ChaosNode): TrapFiles {
  return new TrapFiles(node.directory);
}

function ambushOf({ keys }: Case, stops: Point["stops"]): Ambush {
  return { keys, traps: stops.map(([when, step, key]) => ({ when, step, key: keys[key] })) };
}

/** Membership's periodic work, in bounded steps: gossip, failure detection, joining, recovery and rebalancing. */
import type { LogFields } from "../env/logger.ts";
import { type RunningWorker, startWorker } from "../env/worker.ts";
import type { ClusterParts } from "./cluster-parts.ts";
import { saveAddressBook } from "./members/address-book.ts";
import {
  MEMBERSHIP_IDLE_MS,
  MEMBERSHIP_TICK_MS,
  REBALANCE_TICK_MS,
  SUSPICION_TICK_MS,
} from "./members/cluster-limits.ts";
import { SuccessorCheck } from "./members/successor-check.ts";

/** How often a node logs that it cannot find its layout. */
const COMPLAINT_MS = 30_000;
const RECOVERY_ADVICE =
  "this database may have forgotten promises, so the node serves nothing until a majority of the voters confirms " +
  "the newest layout. Start the other nodes, or give --join with one of their addresses. If half of the voters or " +
  "more have lost their disks, no majority can confirm: back up the working nodes, stop all nodes and restore each " +
  "with `gyre restore --whole-cluster`, or continue from one node's data with `gyre cluster force` " +
  "(docs/operations/troubleshooting.md#half-of-the-voters-or-more). " +
  "If this was the only node, no other has its data: restore a backup and start " +
  "without --join, or start with an empty directory";
const SOLE_VOTER_ADVICE =
  "this node was the only voter and has lost its database. The responding nodes may not have its newest layout, " +
  "so it could miss data stored since: start every node that ever asked to join. If all are up and none has a " +
  "newer layout, run `gyre cluster force` at another node to continue from its data " +
  "(docs/operations/troubleshooting.md#half-of-the-voters-or-more)";
const REUNION_ADVICE =
  "the whole cluster was restored, and one of these nodes may have the newest layout: start them all with --join. " +
  "Until then this node does not vote on namespace changes or joins. If one has no backup, give it up with " +
  "`gyre cluster force NODE` (docs/operations/troubleshooting.md#a-member-without-a-backup)";

const JOIN_ADVICE =
  "this node has not joined a cluster yet and serves nothing: start the other nodes, and check their logs, the " +
  "network and --join or --founders, which must name the peer listeners (--peer-listen) of cluster members";
const ALONE_ADVICE =
  "no other node was found, so this one continues alone: start the others, and check the network and --join or --founders";

export class BackgroundTasks {
  readonly #parts: ClusterParts;
  readonly #successor: SuccessorCheck;
  #workers: RunningWorker[] = [];
  #complainAtMs = 0;

  constructor(parts: ClusterParts) {
    const { options, identity, members } = parts;
    this.#parts = parts;
    this.#successor = new SuccessorCheck({ ...options, identity, members });
  }

  start(): void {
    const { env, config } = this.#parts.options;
    const run = (name: string, step: () => Promise<number>, firstDelayMs: number): void => {
      this.#workers.push(startWorker(env.clock, env.logger, { name, step }, firstDelayMs));
    };
    // Jitter, so that nodes started together do not gossip in lockstep.
    run("gossip", async () => this.#gossip(), env.random.below(config.gossipIntervalMs));
    run("suspicion", async () => this.#detectFailures(), SUSPICION_TICK_MS);
    run("membership", () => this.#membership(), 0);
    run("ring", () => this.#rebalance(), REBALANCE_TICK_MS);
    void this.#parts.upgradeCheck.start();
    if (this.#parts.founding.isUsed) run("founding", () => this.#parts.founding.step(), 0);
  }

  async stop(): Promise<void> {
    this.#parts.upgradeCheck.stop();
    const workers = this.#workers;
    this.#workers = [];
    await Promise.all(workers.map((worker) => worker.stop()));
  }

  #gossip(): number {
    const { clusterId, identity, gossip, links, options, layouts } = this.#parts;
    this.#parts.refreshReport();
    const silent = clusterId === undefined || identity.superseded || layouts.isRemoved;
    if (silent) return options.config.gossipIntervalMs;
    links.tick();
    this.#parts.platforms.tick();
    return gossip.round();
  }

  #detectFailures(): number {
    const { suspicion, reachability } = this.#parts;
    // Suspicion first: it notices a stall of this process.
    const delayMs = suspicion.tick();
    reachability.tick();
    return delayMs;
  }

  async #rebalance(): Promise<number> {
    const { identity, layouts, rebalancer, upgradeCheck } = this.#parts;
    const mustWait = identity.superseded || layouts.reuniting || upgradeCheck.obstacle !== null;
    return mustWait ? REBALANCE_TICK_MS : rebalancer.driver.step();
  }

  async #membership(): Promise<number> {
    const { identity, layouts, joining, recovery, admission, finisher, options } = this.#parts;
    if (layouts.isRemoved) return MEMBERSHIP_IDLE_MS;
    if (identity.superseded) return await this.#successor.step();
    this.#saveAddresses();
    if (layouts.recovering) {
      await joining.step(false);
      if (await recovery.attempt()) await finisher.finish();
      else {
        const knownVersion = layouts.version;
        const advice = recovery.lacksNewest ? SOLE_VOTER_ADVICE : RECOVERY_ADVICE;
        this.#complain("recovering-layout", { knownVersion, advice });
      }
      return MEMBERSHIP_TICK_MS;
    }
    const current = layouts.current();
    const own = current?.active.member(options.self);
    await joining.step(own !== undefined);
    const addresses = joining.failedAddresses();
    // A node that waits for founders logs that instead.
    const isExplained = this.#parts.founding.wait !== null && options.config.join.length === 0;
    if (addresses !== null && !isExplained) {
      if (own === undefined) this.#complain("not-joined", { addresses, advice: JOIN_ADVICE });
      else this.#complain("no-peer-found", { addresses, advice: ALONE_ADVICE }, "warn");
    }
    if (current === undefined || own === undefined) return MEMBERSHIP_TICK_MS;
    if (this.#parts.upgradeCheck.obstacle !== null) return MEMBERSHIP_TICK_MS;
    if (layouts.reuniting) {
      const missing = await recovery.reunite();
      if (missing.length > 0) {
        this.#complain("reuniting-layout", { missing: missing.join(" "), advice: REUNION_ADVICE });
      }
      return MEMBERSHIP_TICK_MS;
    }
    const isStorage = own.role === "storage";
    if (isStorage && finisher.isDue()) {
      await finisher.finish();
      return MEMBERSHIP_TICK_MS;
    }
    const isBusy = isStorage && ((await admission.step(current)) || finisher.isPending());
    if (options.config.holdsClusterVersion !== true) await this.#parts.raiser.step(current);
    return isBusy || !current.document.formed || !joining.isDone
      ? MEMBERSHIP_TICK_MS
      : MEMBERSHIP_IDLE_MS;
  }

  #saveAddresses(): void {
    const parts = this.#parts;
    if (!parts.addressesChanged || parts.clusterId === undefined) return;
    parts.addressesChanged = false;
    saveAddressBook(parts.options.env, parts.options.meta, parts.members);
  }

  #complain(event: string, fields: LogFields, level: "warn" | "error" = "error"): void {
    const { identity, options } = this.#parts;
    // The advice for a superseded node takes priority.
    if (identity.superseded) return;
    const { env } = options;
    const nowMs = env.clock.monotonicMs();
    if (nowMs < this.#complainAtMs) return;
    this.#complainAtMs = nowMs + COMPLAINT_MS;
    env.logger[level](event, fields);
  }
}

/** Wires up membership. cluster.ts is the facade, and background-tasks.ts runs the periodic work. */

import { encode } from "@msgpack/msgpack";
import { type ClusterId, type NodeId, parseMachineId } from "../core/base/ids.ts";
import type { ActiveLayout } from "../core/layout/active-layout.ts";
import { CLUSTER_VERSION, oldestAllowedBy } from "../core/layout/cluster-version.ts";
import { FailureDetector } from "../core/layout/failure-detector.ts";
import { type LayoutDocument, replicationFactor } from "../core/layout/layout.ts";
import { firstLayout } from "../core/layout/layout-rules.ts";
import { storageMachines } from "../core/layout/placement-machines.ts";
import { RESTART_DUE } from "../env/env.ts";
import { AccessStore } from "./access/access-store.ts";
import { AccessTokens } from "./access/access-tokens.ts";
import { gossipSync } from "./gossip-sync.ts";
import { Acceptor } from "./layout/acceptor.ts";
import type { ClusterOptions } from "./layout/cluster-options.ts";
import { ClusterVersionRaiser } from "./layout/cluster-version-raiser.ts";
import type { ConsensusParts } from "./layout/consensus-parts.ts";
import { Founding } from "./layout/founding.ts";
import { Freezer } from "./layout/freezer.ts";
import { JoinAdmission, type Waiting } from "./layout/join-admission.ts";
import { Joining } from "./layout/joining.ts";
import { layoutMember } from "./layout/known-members.ts";
import { DECIDED } from "./layout/layout-codec.ts";
import { type AdoptedLayout, BELONGS, LayoutStore } from "./layout/layout-store.ts";
import { Newcomers } from "./layout/newcomers.ts";
import { LayoutProposer } from "./layout/proposer.ts";
import { Recovery } from "./layout/recovery.ts";
import { Serial } from "./layout/serial.ts";
import { UpgradeCheck } from "./layout/upgrade-check.ts";
import { VersionFinisher } from "./layout/version-finisher.ts";
import { loadAddressBook } from "./members/address-book.ts";
import {
  FIRST_CONTACT_REFILL_MS,
  PROBE_REFILL_MS,
  VOTER_REQUEST,
} from "./members/cluster-limits.ts";
import { DiskMonitor } from "./members/disk-monitor.ts";
import { FirstContact } from "./members/first-contact.ts";
import { Gossip } from "./members/gossip.ts";
import { type OtherProcess, ProcessIdentity, processOf } from "./members/identity.ts";
import { LastBackup } from "./members/last-backup.ts";
import { LinkMonitor } from "./members/link-monitor.ts";
import type { MemberEntry } from "./members/member-entry.ts";
import { MemberList } from "./members/member-list.ts";
import { MemberPlatforms } from "./members/member-platforms.ts";
import type { MemberReport } from "./members/member-report.ts";
import { hasClusterVersion } from "./members/new-features.ts";
import { PeerRejections, WRONG_CLUSTER_ADVICE } from "./members/peer-rejections.ts";
import { ProbeBudget } from "./members/probe-budget.ts";
import { Reachability } from "./members/reachability.ts";
import { Suspicion } from "./members/suspicion.ts";
import { VersionGate } from "./members/version-gate.ts";
import { ownEntry } from "./own-entry.ts";
import { Rebalancer } from "./rebalance/rebalancer.ts";
import type { RebalanceWorker } from "./rebalance/work.ts";
import { Namespaces } from "./settings/namespaces.ts";
import { SettingsStore } from "./settings/settings-store.ts";
import { ClockMonitor } from "./time/clock-monitor.ts";
import { ClockVotes } from "./time/clock-votes.ts";
import { SampledTime, type TimeSource } from "./time/time-source.ts";

const REMOVED_ADVICE =
  "this node was removed from its cluster and is stopping. If it was removed while it was down, its data directory " +
  "may hold writes that no other node has. With a new one, the machine can join again as a new node";
const FEW_MACHINES_ADVICE =
  "a machine stores one copy of a key at most, however many nodes it runs, so keys have fewer copies than intended: " +
  "add machines, or correct --machine";

export class ClusterParts {
  readonly options: ClusterOptions;
  readonly identity: ProcessIdentity;
  readonly firstContact: FirstContact;
  readonly rejections = new PeerRejections();
  readonly layouts: LayoutStore;
  readonly members: MemberList;
  readonly gate: VersionGate;
  readonly upgradeCheck: UpgradeCheck;
  readonly suspicion: Suspicion;
  readonly reachability: Reachability;
  readonly links: LinkMonitor;
  readonly platforms: MemberPlatforms;
  readonly clocks: ClockMonitor;
  readonly disk: DiskMonitor;
  readonly lastBackup: LastBackup;
  readonly time: TimeSource;
  readonly gossip: Gossip;
  readonly acceptor: Acceptor;
  readonly proposer: LayoutProposer;
  readonly finisher: VersionFinisher;
  readonly raiser: ClusterVersionRaiser;
  readonly freezer: Freezer;
  readonly recovery: Recovery;
  readonly joining: Joining;
  readonly founding: Founding;
  readonly admission: JoinAdmission;
  readonly rebalancer: Rebalancer;
  readonly namespaces: Namespaces;
  readonly settings: SettingsStore;
  readonly access: AccessStore;
  readonly tokens: AccessTokens;
  clusterId: ClusterId | undefined;
  clusterIdListener: ((clusterId: ClusterId) => void) | undefined;
  layoutListener: ((layout: ActiveLayout) => void) | undefined;
  leaving = false;
  addressesChanged = false;
  #isForming = false;
  readonly #decisions = new Serial();
  #report: Pick<MemberReport, "process" | "serving" | "reads"> | undefined;

  constructor(options: ClusterOptions, worker: RebalanceWorker) {
    const { env, meta, channel, self, config, hasRows } = options;
    this.options = options;
    // Identity, and what this node has stored.
    this.identity = new ProcessIdentity(env, meta, options.incarnation, (other) => {
      if (this.clusterId !== undefined) this.layouts.beginReunion();
      options.onReplaced(other);
    });
    this.disk = new DiskMonitor(env.logger);
    this.lastBackup = new LastBackup(meta, () => this.clocks.agreed().passedMs);
    this.firstContact = this.#makeFirstContact();
    this.layouts = this.#makeLayouts();
    this.clusterId = options.clusterId ?? this.layouts.clusterId();
    this.access = this.#makeAccess();
    // Members and failure detection.
    const detector = new FailureDetector();
    this.members = this.#makeMembers(self, detector);
    const { layouts, members } = this;
    this.upgradeCheck = this.#makeUpgradeCheck();
    this.gate = this.#makeGate();
    this.tokens = this.#makeTokens();
    this.suspicion = this.#makeSuspicion(detector);
    const isMember = (node: NodeId): boolean => layouts.known()?.active.member(node) !== undefined;
    const { own } = this;
    const budget = this.#newProbeBudget();
    this.reachability = new Reachability({ env, channel, members, isMember, own, budget });
    this.links = this.#makeLinks();
    this.platforms = new MemberPlatforms(channel, members, this.#newProbeBudget());
    // Paxos, and the parts that propose layouts.
    const acceptor = new Acceptor(options, layouts);
    this.acceptor = acceptor;
    const announce = this.#announce;
    this.proposer = new LayoutProposer({ env, channel, self, layouts, acceptor, announce, meta });
    this.finisher = new VersionFinisher(this.#consensus());
    this.raiser = new ClusterVersionRaiser({ ...this.#consensus(), own, askMember: this.#ask });
    this.freezer = new Freezer({ ...this.#consensus(), hasRows });
    const newcomers = new Newcomers({ members, holdsData: () => this.holdsData() });
    this.admission = new JoinAdmission({
      ...this.#consensus(),
      freezer: this.freezer,
      newcomers,
      own: this.own,
      joinPauseMs: config.joinPauseMs,
      sendNotice: (current, next) => this.rebalancer.notice.send(current, next),
    });
    this.settings = new SettingsStore({ env, meta, channel, self, layouts });
    this.namespaces = new Namespaces({ ...this.#consensus(), grants: () => this.access.grants() });
    this.rebalancer = this.#makeRebalancer(worker, newcomers);
    // Finding the cluster and staying in touch with it.
    this.recovery = new Recovery({
      ...this.#consensus(),
      mayBeAlone: () => this.joining.isDone,
      seeds: () => this.joining.seeds,
    });
    this.joining = this.#makeJoining();
    this.founding = this.#makeFounding();
    const votes = this.#makeClockVotes();
    this.clocks = new ClockMonitor(env, () => this.#isOnlyMachine(votes), votes);
    this.gossip = this.#makeGossip();
    this.time = this.#makeTime(votes);
    loadAddressBook(env, meta, members);
    // The data directory names a cluster, but this is not the database that joined it.
    const forgot = options.actorIsNew || meta.get(BELONGS) === undefined;
    if (this.clusterId !== undefined && forgot) layouts.beginRecovery();
    if (this.clusterId !== undefined) this.#markBelonging(this.clusterId);
  }

  #consensus(): ConsensusParts {
    const { env, channel, self } = this.options;
    const { layouts, members, reachability, acceptor, proposer } = this;
    return {
      env,
      channel,
      self,
      layouts,
      members,
      reachability,
      acceptor,
      proposer,
      decisions: this.#decisions,
      adoptLayout: (node, encoded) => this.settings.adoptLayout(node, encoded),
      // A restored database also has outdated access tokens. It must not serve before it has the current ones.
      takeSettings: (node) =>
        Promise.all([this.settings.exchange(node), this.tokens.syncWith(node)]),
    };
  }

  readonly #ask = (node: NodeId) => this.gossip.ask(node);
  readonly #announce = (adopted: AdoptedLayout): void => announce(this, adopted);

  #makeFirstContact(): FirstContact {
    const { self, env } = this.options;
    return new FirstContact({
      self,
      nonce: this.identity.nonce,
      clock: env.clock,
      budget: this.#newProbeBudget(FIRST_CONTACT_REFILL_MS),
      isRestored: () => this.#isRestored(),
      isSuperseded: () => this.identity.superseded,
      onTwin: (twin, reporter) => this.identity.foundTwin(twin, reporter),
      onFormer: (former) => this.#foundFormer(former),
      onAccepted: () => this.rejections.accepted(),
      onWrongCluster: (url) =>
        this.rejections.rejected(
          url,
          `${url} belongs to another cluster than this node (${this.clusterId}). ${WRONG_CLUSTER_ADVICE}`,
        ),
    });
  }

  #makeLayouts(): LayoutStore {
    const { env, meta, self } = this.options;
    const isSuperseded = (): boolean => this.identity.superseded || this.firstContact.suspectsTwin;
    return new LayoutStore(env, meta, self, isSuperseded, ({ active }) => {
      this.upgradeCheck.noteLayout();
      this.settings.forgetDeleted();
      this.#warnOfFewMachines(active.document);
      this.layoutListener?.(active);
      this.endIfRemoved();
    });
  }

  /** Nodes that are labelled by hand count singly towards `expect`, so they may form a cluster on too few machines. */
  #warnOfFewMachines(document: LayoutDocument): void {
    const hasJustFormed = this.#isForming && document.formed;
    this.#isForming = !document.formed;
    const { default: policy } = document.policies;
    if (!hasJustFormed || policy === undefined) return;
    const machines = storageMachines(document.members).length;
    const copies = replicationFactor(policy);
    if (machines >= Math.min(copies, document.expect)) return;
    const fields = { machines, copies, advice: FEW_MACHINES_ADVICE };
    this.options.env.logger.warn("formed-on-few-machines", fields);
  }

  #makeRebalancer(worker: RebalanceWorker, newcomers: Newcomers): Rebalancer {
    const { config, mayVote, freeBytes } = this.options;
    return new Rebalancer({
      ...this.#consensus(),
      config,
      worker,
      newcomers,
      mayVote,
      freeBytes,
      admission: this.admission,
      own: this.own,
      announce: this.#announce,
    });
  }

  /** A node without a layout is not: it is about to hear the clocks of the cluster that it joins. */
  #isOnlyMachine(votes: ClockVotes): boolean {
    const members = this.#layoutMembers();
    return members.length > 0 && members.every(({ id }) => votes.isLocal(id));
  }

  /** As of the latest gossip round: entries are built far more often. */
  get report(): Pick<MemberReport, "process" | "serving" | "reads"> {
    const { processReport, spaceReport, isReady } = this.options;
    const { sequence } = this.disk.report;
    this.#report ??= {
      process: processReport(),
      serving: { sequence, isReady: isReady(), links: this.links.report(), space: spaceReport() },
      reads: this.options.readsReport?.(),
    };
    return this.#report;
  }

  /** Call once per gossip round. */
  refreshReport(): void {
    this.disk.check(this.options.fsyncMs(), this.members.others());
    this.lastBackup.adopt(this.members.others());
    this.#report = undefined;
  }

  readonly own = (): MemberEntry => ownEntry(this);

  /** The nodes that ask this member to join. */
  waiting(): readonly Waiting[] {
    const current = this.layouts.current();
    // A node that is joining itself has only just heard of the members, and takes dead ones for up.
    return current?.active.member(this.options.self) ? this.admission.waiting(current) : [];
  }

  /** Undefined for the ordinary wait in an empty cluster, which is too short to report. */
  #waitOf(node: NodeId): Waiting | undefined {
    const wait = this.waiting().find(({ entry }) => entry.id === node);
    return wait?.takenInMs === null || this.holdsData() ? wait : undefined;
  }

  /** Called at startup and for each new layout: this node may have been removed while it was down. */
  endIfRemoved(): void {
    if (!this.layouts.isRemoved) return;
    this.options.env.logger.warn("removed-from-cluster", { advice: REMOVED_ADVICE });
    this.options.onRemoved();
  }

  /**
   * The rows must be quarantined before any is served, and only a restart can do that. A copy that was started by
   * mistake stays down. This database is no mistake if it is known to be a copy, or if the other one was outdated.
   */
  #foundFormer(former: OtherProcess): void {
    const isChosen = this.#isRestored() || former.isOutdated === true;
    if (!this.identity.foundFormer(former, this.layouts.recovering)) return;
    this.options.env.failStop(
      "another process was this node after this database was last used",
      isChosen ? RESTART_DUE : undefined,
    );
  }

  #isRestored(): boolean {
    return this.options.actorIsNew || this.layouts.reuniting;
  }

  /** Whether any member is known to hold a row. Only a hint that avoids a futile freeze; the freeze decides. */
  holdsData(): boolean {
    if (this.options.hasRows() || this.freezer.hasFoundRows) return true;
    for (const { id } of this.layouts.known()?.document.members ?? []) {
      if ((this.members.get(id)?.entry.keys ?? 0) > 0) return true;
    }
    return false;
  }

  /** Creates a cluster with this node as its only member. The layout is durable before the id is published. */
  create(clusterId: ClusterId): void {
    const { env, config } = this.options;
    const { bootstrapExpect: expect, partitions, copies } = config;
    const member = layoutMember(this.own());
    const policy = { n: copies };
    this.access.found();
    const first = firstLayout({ clusterId, member, expect, partitions, policy });
    const isHeld = config.holdsClusterVersion === true;
    this.layouts.adopt(isHeld ? first : { ...first, clusterVersion: CLUSTER_VERSION });
    env.logger.info("cluster-created", { clusterId, expect, partitions, copies });
    this.belongTo(clusterId);
  }

  belongTo(clusterId: ClusterId): void {
    this.#markBelonging(clusterId);
    this.clusterId = clusterId;
    this.clusterIdListener?.(clusterId);
  }

  /** Must precede the data directory's record. Otherwise a crash in between would look like a lost database. */
  #markBelonging(clusterId: ClusterId): void {
    const { meta } = this.options;
    if (meta.get(BELONGS) === undefined) meta.set(BELONGS, encode(clusterId));
  }

  #makeMembers(self: NodeId, detector: FailureDetector): MemberList {
    return new MemberList(self, detector, {
      onSelf: (entry) => this.identity.observe(processOf(entry), this.layouts.recovering),
      onAddress: () => {
        this.addressesChanged = true;
      },
      onNewProcess: (node) => {
        this.gate.forget(node);
        this.options.onNewProcess(node);
      },
      isKept: (node) => this.layouts.known()?.active.member(node) !== undefined,
    });
  }

  #makeUpgradeCheck(): UpgradeCheck {
    return new UpgradeCheck({
      ...this.options,
      layouts: this.layouts,
      askMember: this.#ask,
      hasAskedSeeds: () => this.joining.hasAsked,
    });
  }

  #makeGate(): VersionGate {
    return new VersionGate({
      env: this.options.env,
      members: this.members,
      oldestAllowed: () => oldestAllowedBy(this.layouts.known()?.document),
      onTooOld: (entry) => this.upgradeCheck.noteTooOld(entry),
    });
  }

  #makeSuspicion(detector: FailureDetector): Suspicion {
    const { env, channel, self } = this.options;
    const { members, layouts, own } = this;
    const isRemoved = (node: NodeId): boolean =>
      layouts.known()?.document.removed.includes(node) === true;
    const budget = this.#newProbeBudget();
    return new Suspicion({ env, channel, detector, members, self, own, isRemoved, budget });
  }

  #makeLinks(): LinkMonitor {
    const { env, channel, self, lostRequests } = this.options;
    const { members, layouts, suspicion } = this;
    const peers = (): NodeId[] =>
      (layouts.known()?.document.members ?? []).map(({ id }) => id).filter((id) => id !== self);
    const stalls = (): number => suspicion.stalls;
    const budgets = { budget: this.#newProbeBudget(), largeBudget: this.#newProbeBudget() };
    return new LinkMonitor({ env, channel, members, peers, stalls, lostRequests, ...budgets });
  }

  #newProbeBudget(refillMs = PROBE_REFILL_MS): ProbeBudget {
    return new ProbeBudget({
      clock: this.options.env.clock,
      peers: () => this.members.size,
      promptExchanges: () => this.gossip.promptExchanges,
      refillMs,
    });
  }

  #makeJoining(): Joining {
    const { config } = this.options;
    const join = config.join.filter((url) => trimSlash(url) !== trimSlash(config.peerUrl));
    return new Joining({
      ...this.#consensus(),
      own: (bump) => this.#ownAfter(bump),
      gate: this.gate,
      isUnchecked: () => !this.upgradeCheck.hasPassed,
      checkRelease: (url) => this.gossip.checkRelease(url),
      onUnwelcome: () => this.upgradeCheck.noteUnwelcome(),
      waitOf: (node) => this.#waitOf(node),
      hasFounders: (this.options.config.founders ?? []).length > 0,
      seeds: () => [...join, ...this.founding.seeds.filter((url) => !join.includes(url))],
      clusterId: () => this.clusterId,
      onClusterId: (clusterId) => this.belongTo(clusterId),
    });
  }

  #makeFounding(): Founding {
    return new Founding({
      ...this.options,
      nonce: this.identity.nonce,
      layouts: this.layouts,
      joining: this.joining,
      clusterId: () => this.clusterId,
      create: (clusterId) => this.create(clusterId),
    });
  }

  #ownAfter(bump: boolean): MemberEntry {
    if (bump) this.identity.beat();
    return this.own();
  }

  #makeAccess(): AccessStore {
    const { env, channel, meta, config } = this.options;
    return new AccessStore({
      env,
      meta,
      channel,
      loopbackOnly: config.loopbackOnly,
      isReleased: meta.get(BELONGS) !== undefined,
      isInCluster: () => this.clusterId !== undefined,
      confirmedWallMs: () => this.clocks.confirmedWallMs(),
      syncsInPages: () => hasClusterVersion({ layout: () => this.layouts.known()?.active }, 9),
      otherMembers: () =>
        this.layouts
          .known()
          ?.document.members.flatMap(({ id }) => (id === this.options.self ? [] : id)),
    });
  }

  #makeTokens(): AccessTokens {
    const { env, self } = this.options;
    const { layouts, access: store } = this;
    const isOpenAnyway = this.options.config.open;
    return new AccessTokens({ env, self, layouts, store, isOpenAnyway });
  }

  /** A node that waits to join a one-node cluster is not alone: its layout names another node. */
  #layoutMembers(): readonly { readonly id: NodeId }[] {
    return this.layouts.current()?.document.members ?? [];
  }

  #makeClockVotes(): ClockVotes {
    const { self, config } = this.options;
    const own = config.machine === undefined ? undefined : parseMachineId(config.machine);
    return new ClockVotes({
      self,
      gossiped: (node) => (node === self ? own : this.members.get(node)?.entry.machine),
      inLayout: (node) => this.layouts.current()?.active.member(node)?.machine,
    });
  }

  #makeTime(votes: ClockVotes): TimeSource {
    const members = () => this.#layoutMembers();
    return new SampledTime({ votes, clocks: this.clocks, members, ask: this.#ask });
  }

  #makeGossip(): Gossip {
    const { config } = this.options;
    return new Gossip({
      ...this.#consensus(),
      suspicion: this.suspicion,
      links: this.links,
      gate: this.gate,
      clocks: this.clocks,
      nonce: this.identity.nonce,
      intervalMs: config.gossipIntervalMs,
      own: (bump) => this.#ownAfter(bump),
      ...gossipSync(this.options.env.logger, this),
    });
  }
}

const trimSlash = (url: string): string => url.replace(/\/$/, "");

/**
 * Sends a decided layout to its members and to all other known nodes. The members' addresses go with it, because a node
 * that adopts the layout may need them at once.
 */
function announce(
  { options: { channel, self, env }, members, own }: ClusterParts,
  { document, encoded }: AdoptedLayout,
): void {
  const to = new Set<NodeId>(document.members.map((member) => member.id));
  for (const { entry } of members.others()) to.add(entry.id);
  to.delete(self);
  const present = document.members.map((member) => members.get(member.id)?.entry);
  const entries = [own(), ...present.filter((entry) => entry !== undefined)];
  const news = DECIDED.request.encode({ layout: encoded, members: entries });
  for (const node of to) {
    channel.send(node, DECIDED, news, VOTER_REQUEST).catch((error: unknown) => {
      env.logger.debug("announcement-failed", { node, error: String(error) });
    });
  }
}

/** Limits of membership and layout propagation, and what happens at each. */

/** Remembered nodes, joiners included. Beyond this, the longest-silent node outside the layout is evicted. */
export const KNOWN_MEMBERS_MAX = 2048;
/** An ordinary gossip message carries the sender's entry and this many of the most recently updated ones. */
export const GOSSIP_RECENT_ENTRIES = 64;
/** Enough of a SHA-256 to tell apart the contents of gossiped entries that a node keeps at one time. */
export const CONTENT_DIGEST_BYTES = 8;
/** Contents kept of each member's entry. A heartbeat for an older one makes its gossip exchange take two requests. */
export const CONTENTS_PER_MEMBER = 8;
/** Members a node exchanges with in each round. */
export const GOSSIP_FANOUT = 3;
/** How often all counters are compared, so that updates that fell out of the recent entries still arrive. */
export const FULL_DIGEST_INTERVAL_MS = 10_000;
/** One round in this many also contacts a member believed down, which may only have changed its address. */
export const DEAD_CALL_ONE_IN = 6;
/** A gossip response is worthless once the next rounds have run. */
export const GOSSIP_TIMEOUT_MS = 2_000;

/** A larger jump of a boot counter is ignored, so that a corrupt one cannot lock its node out forever. */
export const INCARNATION_JUMP_MAX = 2 ** 20;
/**
 * How often a recovering process raises its boot counter above one gossiped for its id. Peers remember only a few
 * counters of a dead process. One that keeps getting ahead is alive, and the two would otherwise race forever.
 */
export const INCARNATION_RISES_MAX = 16;
/** Peer and client addresses: longer ones are refused. */
export const ADDRESS_CHARACTERS_MAX = 255;

/** Members asked for an indirect probe. */
export const PROBE_HELPERS = 3;
/** A helper waits this long for the suspect. The requester waits twice as long for the helper. */
export const PROBE_TIMEOUT_MS = 1_000;
/** The size of a ProbeBudget in a small cluster. Without a token, a probe waits. */
export const PROBE_TOKENS_MIN = 8;
/**
 * A slower probe uses up its token, and a slower gossip exchange earns none. Above any round trip on Earth, and below
 * PROBE_TIMEOUT_MS, so that probes back off before they are lost.
 */
export const PROMPT_RESPONSE_MS = 750;
/** While no gossip exchange is prompt, a ProbeBudget regains one token in this time. */
export const PROBE_REFILL_MS = 8_000;
/** The same for repeated first contacts. Gossip waits for those, so this bounds how late a node finds its peers. */
export const FIRST_CONTACT_REFILL_MS = 1_000;
/** How often a node that sends heartbeats but does not respond is probed, and how long a probe waits. */
export const REACH_PROBE_MS = 2_000;
/** Such a node counts as unreachable after this many failed probes in a row. A local stall can fail only one. */
export const UNREACHABLE_PROBES = 4;
/** A member that has answered no gossip for this long is probed, so that a cut link shows between idle nodes too. */
export const LINK_IDLE_MS = 15_000;
/** Probes must fail for this long before a link counts as cut. A dead member's last heartbeats spread in less. */
export const LINK_CUT_MS = 10_000;
/** A cut link counts as restored after this many responses in a row, so that a lossy one does not flap. */
export const LINK_RESTORED_PROBES = 3;
/** Further probes of links wait for the next gossip round. Enough for MEMBERS_MAX within LINK_IDLE_MS. */
export const LINK_PROBES_PER_ROUND_MAX = 128;
/** The padding of a large probe. It exceeds a jumbo frame, so the probe fills a packet on any usual network. */
export const LARGE_PROBE_BYTES = 9_216;
/** How long a large probe waits, and how often it is repeated while it fails. Enough for a link of 20 kbit/s. */
export const LARGE_PROBE_MS = 4_000;
/** The padding of a short probe between two large ones. It fills a packet of ordinary Ethernet. */
export const SHORT_PROBE_BYTES = 1_500;
/** How often a working link gets a large probe. In a cluster of more than eight members, some are short ones. */
export const LARGE_PROBE_INTERVAL_MS = 30_000;
/** A link counts as cut after it has lost this many large probes in a row, and carried a small one beside each. */
export const LARGE_PROBES_LOST = 3;
/** Further large probes wait for the next gossip round. Only a node that has just started has so many to send. */
export const LARGE_PROBES_PER_ROUND_MAX = 32;
/** A member's report names this many of its cut links, and counts the rest. */
export const LINKS_NAMED_MAX = 8;
/** It names this many unconfirmed links: enough to tell whether one leads to another node than a given one. */
export const UNCONFIRMED_NAMED_MAX = 2;
/** A node that hears from nobody suspects nobody. It still reports a member as down after this much silence. */
export const UNANSWERED_DOWN_MS = 15_000;
/** How often to check for overdue members and expired suspicions. */
export const SUSPICION_TICK_MS = 250;

/** A member that takes longer to report its traffic is shown as unreachable. Below the dashboard's polling interval. */
export const TRAFFIC_TIMEOUT_MS = 1_500;
/** A traffic report with more operations or latency buckets is ignored. */
export const TRAFFIC_ITEMS_MAX = 64;

/** Larger encoded layouts are refused. 16 policies of 16,384 partitions fit easily. */
export const LAYOUT_BYTES_MAX = 8 * 1024 * 1024;
/** Long enough for a busy disk's fsync, short enough to proceed without a dead voter. */
export const VOTER_REQUEST = { timeoutMs: 1_500, queue: "direct" } as const;
/** After losing to a higher ballot, a proposer waits a random time up to this. It doubles with each loss. */
export const BALLOT_BACKOFF_MS = 100;
/** The longest backoff; a decision has 8 s in all. */
export const BALLOT_BACKOFF_MAX_MS = 3_200;
/** If its proposer is silent this long, the holder of a promise, accepted value or freeze finishes the decision. */
export const ORPHAN_MS = 5_000;

/** Joins that arrive within this time of each other are admitted together. */
export const JOIN_QUIET_MS = 2_000;
/** The same for a cluster with data. Each rebalance copies data, so nodes started in sequence should share one. */
export const JOIN_PAUSE_MS = 30_000;
/** The first joiner waits at most this many pauses, however many others arrive. */
export const JOIN_PAUSES_MAX = 4;
/** The members of a supervisor start seconds apart. One that waits longer for the others is reported as blocked. */
export const JOIN_GATHER_MS = 30_000;
/** A joiner that is silent this long is left out of the change. It will ask again. */
export const JOINER_FRESH_MS = 5_000;
/** How long a joining node waits for one address to respond. */
export const JOIN_TIMEOUT_MS = 2_000;
/** Addresses that a joiner asks at once. The rest follow in later rounds. */
export const JOIN_ADDRESSES_MAX = 16;
/**
 * A joiner's first retry delay, which grows by a quarter each time. The nodes of a new cluster start seconds apart, so
 * the retries of the first ten seconds must be frequent.
 */
export const JOIN_RETRY_MS = 250;
/** A joiner's longest retry delay, and so how late it may notice a new seed. */
export const JOIN_RETRY_MAX_MS = 5_000;
/** After a refusal such as `cluster_holds_data`, frequent retries would only fill the log. */
export const JOIN_REFUSED_RETRY_MS = 15_000;
/** A refused node that has not asked again for this long is no longer shown. */
export const REFUSED_FRESH_MS = 3 * JOIN_REFUSED_RETRY_MS;
/** The reason why a joiner has to wait is cut to this length in the response to it. */
export const JOIN_REASON_CHARACTERS_MAX = 2_000;
/** A longer `--founders` list is refused. Further nodes join through the founders. */
export const FOUNDERS_MAX = 32;
/** How often a node asks the founders while the cluster is not formed. */
export const FOUNDERS_POLL_MS = 500;
/**
 * How long the first founder is reachable before it creates a cluster. A member that has outlived the founders' disks
 * calls within this time, even if its last call has just timed out. The last second covers its jitter and its tick.
 */
export const FOUNDERS_LISTEN_MS = JOIN_TIMEOUT_MS + JOIN_RETRY_MAX_MS + 1_000;
/** A node advises starting over only if the creator stays lost for this long. The others may finish without it. */
export const FOUNDERS_ORPHANED_MS = 15_000;
/** How long a storage member has to respond to a freeze. */
export const FREEZE_REQUEST = { timeoutMs: 2_000, queue: "direct" } as const;
/** How often a node checks for formation or recovery work. */
export const MEMBERSHIP_TICK_MS = 250;
/** The same for an idle member of a formed cluster. It bounds how late a joiner is noticed. */
export const MEMBERSHIP_IDLE_MS = 1_000;

/** createNamespace, deleteNamespace and settings give up after this; the client gets 503. */
export const DECISION_TIMEOUT_MS = 8_000;
/** Enough of a SHA-256 to tell two sets of rows apart. */
export const SETTINGS_DIGEST_BYTES = 16;
/** The same for access tokens. */
export const ACCESS_DIGEST_BYTES = 16;
/** Settings rows in one message; a cluster with more namespaces sends several. */
export const SETTINGS_ROWS_MAX = 1_024;
/** A settings change that has not reached a majority by then is `unavailable`. It still spreads by gossip. */
export const SETTINGS_TIMEOUT_MS = 5_000;
/**
 * How long a settings change that has a majority waits for the other members, and how long a layout waits for the
 * settings of its new namespaces. Both then proceed, so that an unreachable node cannot block writes.
 */
export const SETTINGS_PATIENCE_MS = 1_000;

/** How often the driving voter polls the members for rebalance progress. */
export const REBALANCE_TICK_MS = 1_000;
/** The same when nothing is left to do under this layout. A node may have returned that can now be a voter. */
export const REBALANCE_SETTLED_MS = 10_000;
/** Rebalancing considers a member down if it does not respond and gossip has had no news of it for this long. */
export const REBALANCE_SILENT_MS = 10_000;
/** A rebalance round stops waiting for a member that is silent this long, and is aborted if it needs that member. */
export const REBALANCE_AWAY_MS = 60_000;
/** A rebalance that has made no progress for this long is reported as stalled, if a cause is known. */
export const REBALANCE_STALL_MS = 10_000;
/** The same without a cause, or at the rate limit. One large value may take most of this time. */
export const REBALANCE_STALL_UNEXPLAINED_MS = 60_000;
/** The most obstacles that a member reports. The rest is left out. */
export const REBALANCE_OBSTACLES_MAX = 8;
/** An obstacle's error message is cut off after this. */
export const REBALANCE_DETAIL_CHARACTERS_MAX = 300;
/** A rebalance round is sized to copy for about this long. */
export const REBALANCE_ROUND_MS = 120_000;
/** Rounds are sized for at most this copy rate. A node with clients rarely reaches a higher limit. */
export const REBALANCE_ROUND_BYTES_PER_SECOND_MAX = 32 * 1024 * 1024;
/** A round moves at least one shard for this many copies in the ring: with three replicas, an eighth of the ring. */
export const REBALANCE_ROUND_COPIES = 24;
/** The most shards that one rebalance round moves. */
export const REBALANCE_ROUND_SHARDS_MAX = 4_096;

/** A node warns of a slow disk when its typical fsync takes this many times as long as its peers'. */
export const SLOW_DISK_FACTOR = 5;
/** Faster fsyncs raise no warning, whatever the peers report: healthy spinning and network disks stay below this. */
export const SLOW_DISK_MIN_MS = 50;
/** Slower fsyncs always raise it, also without peers or if their disks are as slow. */
export const SLOW_DISK_ALWAYS_MS = 250;

/** The replicated map of all namespace settings, and what ties it to the layout. */

import { decode, encode } from "@msgpack/msgpack";
import { equalBytes } from "../../core/base/bytes.ts";
import type { NamespaceId, NodeId } from "../../core/base/ids.ts";
import { VALUE_BYTES_MAX } from "../../core/base/limits.ts";
import { usesMachines } from "../../core/layout/machines.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { MetaStore } from "../../env/meta-store.ts";
import { refusal, staleLayout } from "../layout/acceptor.ts";
import type { Uses } from "../layout/consensus-parts.ts";
import { decodeLayout } from "../layout/layout-codec.ts";
import {
  SETTINGS_DIGEST_BYTES,
  SETTINGS_PATIENCE_MS,
  SETTINGS_ROWS_MAX,
  SETTINGS_TIMEOUT_MS,
} from "../members/cluster-limits.ts";
import { call } from "../peers/wire/control-message.ts";
import type { WireValue } from "../peers/wire/peer-channel.ts";
import { ReplicatedMap } from "../replicated/replicated-map.ts";
import {
  DEFAULT_NAMESPACE_SETTINGS_WITHOUT_LIMITS,
  limitsSetIn,
  type NamespaceSettings,
  type NamespaceSettingsStore,
} from "./namespace-settings.ts";
import { SETTING_NAMES, type SettingName, type SettingsChange } from "./settings-change.ts";
import { SETTINGS, type SettingsRequest } from "./settings-message.ts";
import {
  decodeRow,
  encodeRow,
  laterSettings,
  limitsOf,
  limitsRow,
  mergeRows,
  type SettingsRow,
  stampSettings,
  unsetRow,
  withLimits,
} from "./settings-row.ts";
import { spreadSettings } from "./settings-spread.ts";

const PREFIX = "settings/";
const LIMITS_PREFIX = "limits/";
/**
 * How often one change is stamped. It is restamped when a peer had a later value: once if the local clock is behind,
 * and more often only during concurrent changes of the same setting.
 */
const STAMPS_MAX = 5;
const DEFAULTS: NamespaceSettings = {
  ...DEFAULT_NAMESPACE_SETTINGS_WITHOUT_LIMITS,
  valueBytesMax: VALUE_BYTES_MAX,
};

export interface SettingsParts extends Uses<"env" | "channel" | "self" | "layouts"> {
  readonly meta: MetaStore;
}

export class SettingsStore implements NamespaceSettingsStore {
  readonly #parts: SettingsParts;
  readonly #map: ReplicatedMap<NamespaceId, SettingsRow>;

  constructor(parts: SettingsParts) {
    this.#parts = parts;
    this.#map = new ReplicatedMap(parts, {
      prefix: PREFIX,
      keyOf: (row) => row.namespace,
      encode: encodeRow,
      decode: (stored) => this.#withStoredLimits(decodeRow(stored)),
      onUnreadable: (name, error) => this.#logUnreadable(name, error),
      merge: mergeRows,
      addsTo: (row, other) => laterSettings(row, other).length > 0,
      summary: () => summaryOf(sorted(this.#map.rows())),
      digestBytes: SETTINGS_DIGEST_BYTES,
    });
    // This node may have crashed between storing a layout and erasing a deleted namespace's settings. No other node has
    // those any more, so the digests would differ forever.
    this.forgetDeleted();
  }

  /** Unreadable limits do not take the other settings with them. */
  #withStoredLimits(row: SettingsRow): SettingsRow {
    try {
      const limits = this.#parts.meta.get(LIMITS_PREFIX + row.namespace);
      if (limits === undefined) return row;
      return withLimits(row, limitsRow.read([decode(limits) as WireValue], 0, "limits"));
    } catch (error) {
      this.#logUnreadable(PREFIX + row.namespace, error);
      return row;
    }
  }

  #logUnreadable(name: string, error: unknown): void {
    this.#parts.env.logger.error("settings-row-unreadable", { name, error: String(error) });
  }

  get(namespace: NamespaceId): NamespaceSettings {
    return this.#map.get(namespace)?.settings ?? DEFAULTS;
  }

  /**
   * Peers may have a later value: a change that has not arrived here, or one from a fast clock. They return it, and
   * this node restamps its change above it and resends. So a `stored` change stays in effect until the next change.
   */
  async set(namespace: NamespaceId, change: SettingsChange): Promise<"stored" | "unavailable"> {
    const { env, layouts } = this.#parts;
    const deadlineMs = env.clock.monotonicMs() + SETTINGS_TIMEOUT_MS;
    const names = namesIn(change, this.get(namespace));
    for (let stamps = 0; stamps < STAMPS_MAX; stamps++) {
      if (layouts.current()?.active.namespaceById(namespace) === undefined) return "unavailable";
      const known = this.#map.get(namespace) ?? unsetRow(namespace, DEFAULTS);
      const row = stampSettings(known, change, names, Math.floor(env.clock.wallMs() * 1000));
      this.#store(row);
      const outcome = await spreadSettings(this.#parts, {
        namespace,
        names,
        deadlineMs,
        deliver: async (node) => {
          const layoutVersion = this.#versionForChanges();
          const [theirs] = await this.#send(node, {
            rows: [row],
            part: 0,
            parts: 0,
            layoutVersion,
          });
          return theirs === undefined ? [] : laterSettings(theirs, row);
        },
      });
      if (outcome !== "outdated") return outcome;
    }
    return "unavailable";
  }

  /** Undefined without machines, where a majority means the same under every version. */
  #versionForChanges(): number | undefined {
    const document = this.#parts.layouts.known()?.document;
    return document !== undefined && usesMachines(document) ? document.version : undefined;
  }

  /** A node with an older layout may count majorities by other machines (cluster/rebalance/regrouping.ts). */
  #refuseIfOlder(layoutVersion: number | undefined): void {
    const known = this.#parts.layouts.known();
    if (known === undefined) return;
    const isOlder =
      layoutVersion === undefined
        ? usesMachines(known.document)
        : layoutVersion < known.document.version;
    if (isOlder) throw staleLayout(known);
  }

  digest(): Uint8Array {
    return this.#map.digest();
  }

  /**
   * Handles `settings`. Merges the received rows, and returns the local rows that have a later value.
   *
   * A change is sent with `parts` 0. Otherwise two nodes compare everything, in several messages: each holds the rows
   * with namespace id % `parts` == `part`, and the response adds the rows of that part that the sender lacks.
   * @throws PeerError `behind` if this node does not know the namespace yet; PeerError
   * `stale_layout` for a change to a deleted namespace or under outdated machines, which the sender must not count as
   * stored.
   */
  respond({ rows, part, parts, layoutVersion }: SettingsRequest): readonly SettingsRow[] {
    if (parts === 0) this.#refuseIfOlder(layoutVersion);
    for (const row of rows) {
      const isTaken = this.#take(row);
      const known = this.#parts.layouts.known();
      if (!isTaken && parts === 0 && known !== undefined) throw staleLayout(known);
    }
    const newer = this.#map.newsFor(rows, (id) => parts > 0 && id % parts === part);
    return sorted(newer).slice(0, SETTINGS_ROWS_MAX);
  }

  /** Syncs settings with a node if its digest differs. @throws PeerError */
  async reconcile(node: NodeId, theirs: Uint8Array): Promise<void> {
    if (!equalBytes(this.digest(), theirs)) await this.exchange(node);
  }

  /** Syncs in both directions. @throws PeerError */
  async exchange(node: NodeId): Promise<void> {
    // Count namespaces, not rows: the peer may have a row for each, and this node none.
    const parts = partsFor(this.#parts.layouts.known()?.document.namespaces.length ?? 0);
    for (let part = 0; part < parts; part++) {
      const rows = sorted(this.#map.rows((id) => id % parts === part));
      await this.#send(node, { rows: rows.slice(0, SETTINGS_ROWS_MAX), part, parts });
    }
  }

  /**
   * Adopts a layout from `node`. If it has new namespaces, first fetches their settings and applies both atomically, so
   * that no request sees a new namespace with the defaults. If `node` is slow, adopts the layout without them.
   * @throws as LayoutStore.adoptEncoded
   */
  async adoptLayout(node: NodeId, received: Uint8Array): Promise<void> {
    const { layouts, env } = this.#parts;
    const encoded = received.slice();
    const { namespaces, nextNamespaceId } = decodeLayout(encoded);
    const isNew = nextNamespaceId !== layouts.known()?.document.nextNamespaceId;
    const parts = isNew ? partsFor(namespaces.length) : 0;
    const rows: SettingsRow[] = [];
    try {
      for (let part = 0; part < parts; part++) {
        rows.push(...(await this.#ask(node, { rows: [], part, parts }, SETTINGS_PATIENCE_MS)));
      }
    } catch (error) {
      env.logger.warn("layout-without-settings", { node, error: String(error) });
    }
    layouts.adoptEncoded(encoded);
    // The peer may have responded under a still newer layout, with namespaces that this one lacks.
    for (const row of rows) if (row.namespace < nextNamespaceId) this.#take(row);
  }

  /** Erases the settings of deleted namespaces. Their ids are never reused. */
  forgetDeleted(): void {
    const document = this.#parts.layouts.known()?.document;
    if (document === undefined) return;
    const present = new Set(document.namespaces.map((entry) => entry.id));
    const deleted = this.#map.rows((id) => !present.has(id) && id < document.nextNamespaceId);
    for (const { namespace } of deleted) this.#erase(namespace);
  }

  /** On a full disk, leaves the row for the next start to erase: neither startup nor adopting a layout may fail. */
  #erase(namespace: NamespaceId): void {
    try {
      this.#map.delete([namespace], [LIMITS_PREFIX + namespace]);
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      this.#map.forget([namespace]);
      const name = PREFIX + namespace;
      this.#parts.env.logger.warn("settings-row-not-erased", { name, error: String(error) });
    }
  }

  /** Sends rows to a peer, then merges and returns the later rows in its response. @throws PeerError */
  async #send(node: NodeId, request: SettingsRequest): Promise<readonly SettingsRow[]> {
    const newer = await this.#ask(node, request);
    for (const row of newer) this.#take(row);
    return newer;
  }

  /** Like `#send`, but merges nothing. @throws PeerError */
  #ask(
    node: NodeId,
    request: SettingsRequest,
    timeoutMs = SETTINGS_TIMEOUT_MS / 2,
  ): Promise<readonly SettingsRow[]> {
    const options = { timeoutMs, queue: "batch" } as const;
    return call(this.#parts.channel, node, SETTINGS, request, options);
  }

  /**
   * Merges a row of another node into this node's own. False when the namespace is deleted.
   * @throws PeerError refused `behind` when this node does not know the namespace yet.
   */
  #take(row: SettingsRow): boolean {
    const [merged] = this.#map.changesFrom([row]).values();
    if (merged === undefined) return true;
    const document = this.#parts.layouts.known()?.document;
    if (document === undefined || row.namespace >= document.nextNamespaceId) {
      throw refusal("behind", "The namespace is not known here yet");
    }
    if (!document.namespaces.some((entry) => entry.id === row.namespace)) return false;
    this.#store(merged);
    return true;
  }

  #store(row: SettingsRow): void {
    const limits = limitsOf(row).map(
      (one) => [LIMITS_PREFIX + row.namespace, encode(limitsRow.write(one))] as const,
    );
    this.#map.store([row], new Map(limits));
  }
}

function sorted(rows: readonly SettingsRow[]): readonly SettingsRow[] {
  return rows.toSorted((a, b) => a.namespace - b.namespace);
}

/** The digest covers all rows, and the limits of those that have one in effect. */
function summaryOf(rows: readonly SettingsRow[]): readonly WireValue[] {
  const limited = rows.filter(({ settings }) => Object.keys(limitsSetIn(settings)).length > 0);
  return [...rows.map(encodeRow), ...limited.flatMap((row) => limitsOf(row).map(limitsRow.write))];
}

/** The number of messages for this many namespaces. Each is half full on average, because ids are uneven. */
function partsFor(namespaces: number): number {
  return 1 + Math.floor((2 * namespaces) / SETTINGS_ROWS_MAX);
}

function namesIn(change: SettingsChange, present: NamespaceSettings): readonly SettingName[] {
  return change.named ?? SETTING_NAMES.filter((name) => change[name] !== present[name]);
}

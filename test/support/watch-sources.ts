/** Adds the sources of watch to a replication cluster, and asks them in few words. */
import { utf8Decode, utf8Encode } from "../../src/core/base/bytes.ts";
import type { KeyRange } from "../../src/core/base/key-range.ts";
import { withoutValues } from "../../src/core/records/record.ts";
import type { CausalRecord } from "../../src/core/records/version.ts";
import { DataGuard } from "../../src/replication/data-guard.ts";
import type { ChangesPage, ChangesQuestion } from "../../src/replication/watch/changes-message.ts";
import type { ConfirmRequest } from "../../src/replication/watch/confirmed-read.ts";
import type { KeyState } from "../../src/replication/watch/key-state.ts";
import { WatchService } from "../../src/replication/watch-service.ts";
import { byName } from "./peer-messages.ts";
import type { ReplicationCluster } from "./replication-cluster.ts";

export class Sources {
  readonly services: readonly WatchService[];
  readonly #c: ReplicationCluster;

  constructor(cluster: ReplicationCluster, ringKeys?: number) {
    this.#c = cluster;
    this.services = cluster.nodes.map(({ replication: r, coordinator, handlers }) => {
      const guard = new DataGuard(r, () => null);
      const service = new WatchService(r, coordinator.atomic, guard, cluster.clock, ringKeys);
      Object.assign(handlers, byName(service.handlers()));
      return service;
    });
  }

  range(start: string, end: string | null): KeyRange {
    const namespace = this.#c.namespace.id;
    return { namespace, start: utf8Encode(start), end: end === null ? null : utf8Encode(end) };
  }

  /** Node `at` asks node `of`, by default for every key. */
  ask(at: number, of: number, options: Partial<ChangesQuestion> = {}): Promise<ChangesPage | null> {
    return this.#service(at).changes(this.#c.node(of).id, {
      layoutVersion: this.#c.node(at).replication.membership.layout()?.version ?? 0,
      ranges: [this.range("", null)],
      after: null,
      afterKey: null,
      interval: null,
      waitMs: 0,
      limit: 100,
      ...options,
    });
  }

  /** Asks node `of` through the next node. @throws Error if it is silent */
  async page(of: number, options: Partial<ChangesQuestion> = {}): Promise<ChangesPage> {
    const page = await this.#c.settle(this.ask((of + 1) % this.#c.nodes.length, of, options));
    if (page === null) throw new Error(`node ${of} is silent`);
    return page;
  }

  confirm(
    at: number,
    text: string,
    options: Partial<ConfirmRequest> = {},
  ): Promise<KeyState | null> {
    const request = { key: this.#c.key(text), namespace: this.#c.namespace, named: [] };
    return this.#c.settle(
      this.#service(at).confirm({ ...request, conflict: "majority", withValue: true, ...options }),
    );
  }

  /** The confirmed value as text, "absent" or "failed". */
  async text(at: number, text: string, options: Partial<ConfirmRequest> = {}): Promise<string> {
    const state = await this.confirm(at, text, options);
    if (state === null) return "failed";
    return state.shown === null ? "absent" : utf8Decode(state.shown.value ?? new Uint8Array(0));
  }

  /** The head that the node would name. */
  head(of: number, text: string): CausalRecord {
    const row = this.#c.node(of).store.rows.get(this.#c.key(text).id);
    if (row === undefined) throw new Error(`node ${of} has no row of ${text}`);
    return withoutValues(row.record);
  }

  /** No message reaches or leaves these nodes. */
  cut(...nodes: readonly number[]): void {
    const ids = nodes.map((at) => this.#c.node(at).id);
    this.#c.drop = (from, to) => (ids.includes(from) || ids.includes(to) ? "refuse" : "deliver");
  }

  pass(ms: number): Promise<void> {
    return this.#c.clock.run(this.#c.clock.monotonicMs() + ms);
  }

  #service(at: number): WatchService {
    return this.services[at] as WatchService;
  }
}

export function keysOf(page: ChangesPage | null): string[] | undefined {
  return page?.rows.map(({ key }) => key.text);
}

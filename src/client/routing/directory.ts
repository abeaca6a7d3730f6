/**
 * Learns the owners of namespaces, and which of their addresses work. All of that happens in the background: a call
 * gets what is known now. The clients of a scope share this knowledge. It is plain data,
 * because in a Worker one request must not await another's promise, and a lookup may be cancelled without a trace.
 */

import { isClientError } from "../contract/errors.ts";
import type { HttpResponse } from "../contract/http.ts";
import { LAYOUT, namespacePath } from "../contract/wire.ts";
import { stateOf } from "../endpoints/endpoint-state.ts";
import { exchange } from "../transport/exchange.ts";
import { jsonOf } from "../transport/failures.ts";
import type { Link } from "../transport/request.ts";
import { sharedWith, untilReset } from "../transport/scope.ts";
import { type Owner, OwnerTable } from "./owner-table.ts";

/** A lookup that no call waits for keeps a process from exiting for at most this long. */
const LOOKUP_TIMEOUT_MS = 3_000;
/** The pause after a failed lookup. It doubles up to REFRESH_MS. */
const RETRY_MS = 5_000;
/** An address can change without the layout, and a client that routes nothing hears of no new layout. */
const REFRESH_MS = 300_000;
/** A rebalance makes many layouts, and the endpoint may get one later than the owner that reported it. */
const REFRESH_MIN_MS = 1_000;
/** Of tables, and of addresses. Beyond this, further ones are not routed to. */
export const LOOKUPS_MAX = 1_000;

/** Something that is asked for now and then. Times are on the monotonic clock of the clients. */
interface Lookup<Value> {
  value?: Value | undefined;
  /** No new request starts before this. */
  dueMs: number;
  /** When the last request succeeded. Undefined while one is open, and after a failure. */
  learnedMs?: number | undefined;
  failures: number;
}

interface Knowledge {
  /** By endpoint and namespace. */
  readonly tables: Map<string, Lookup<OwnerTable>>;
  /** By cluster and URL: when the address last proved to reach that cluster. */
  readonly addresses: Map<string, Lookup<number>>;
}

const shared = sharedWith<Knowledge>("directories");

export class Directory {
  readonly #link: Link;
  readonly #known: () => Knowledge;

  constructor(link: Link) {
    this.#link = link;
    this.#known = untilReset(link.scope, () =>
      shared(link.scope, "", () => ({ tables: new Map(), addresses: new Map() })),
    );
  }

  /** The owners near a configured endpoint. An old table stays in use until a new one arrives. */
  table(endpoint: string, namespace: string): OwnerTable | undefined {
    const lookup = this.#lookupIn(this.#known().tables, `${endpoint} ${namespace}`);
    if (!lookup) return undefined;
    this.#askIfDue(lookup, async () => {
      const response = await this.#get(
        endpoint,
        `${namespacePath("namespaces", namespace)}/owners`,
      );
      lookup.value = new OwnerTable(jsonOf(response), endpoint);
      return REFRESH_MS;
    });
    return lookup.value;
  }

  /** Call when a node has reported a layout. If the table is older, the next call fetches a new one. */
  noteLayout(endpoint: string, namespace: string, layout: number): void {
    const lookup = this.#known().tables.get(`${endpoint} ${namespace}`);
    if (lookup?.value && lookup.learnedMs !== undefined && layout > lookup.value.layout)
      lookup.dueMs = lookup.learnedMs + REFRESH_MIN_MS;
  }

  /**
   * Whether the owner's address has proved to work since it, or its machine, last failed. No call is ever the trial of
   * an address: a firewall may drop its packets, which would leave the outcome of a write unknown. And through a tunnel
   * or a mapped port, the address that a node advertises may belong to another cluster.
   */
  isConfirmed({ url, machineUrl }: Owner, table: OwnerTable, namespace: string): boolean {
    const link = this.#link;
    const lookup = this.#lookupIn(this.#known().addresses, `${table.clusterId} ${url}`);
    if (!lookup) return false;
    const avoidedUntilMs = Math.max(
      stateOf(link, url).avoidedUntilMs,
      stateOf(link, machineUrl).avoidedUntilMs,
    );
    if (lookup.value !== undefined && lookup.value >= avoidedUntilMs) return true;
    lookup.value = undefined;
    lookup.dueMs = Math.max(lookup.dueMs, avoidedUntilMs);
    this.#askIfDue(lookup, async () => {
      // With the header of routed requests, which the CORS policy of a proxy may not allow.
      const headers = { [LAYOUT]: String(table.layout) };
      const response = await this.#get(url, namespacePath("namespaces", namespace), headers);
      if (response.headers.get("gyre-cluster") !== table.clusterId)
        throw new Error("Not a node of this cluster");
      lookup.value = link.world.nowMs();
      stateOf(link, url).onConfirmed();
      return 0;
    });
    return false;
  }

  /** Undefined if the map is full. Evicting a lookup that is in use would make every call start a new one. */
  #lookupIn<Value>(lookups: Map<string, Lookup<Value>>, name: string): Lookup<Value> | undefined {
    const known = lookups.get(name);
    if (known) return known;
    const nowMs = this.#link.world.nowMs();
    for (const [oldest, lookup] of lookups) {
      if (lookups.size < LOOKUPS_MAX) break;
      lookups.delete(oldest);
      if (nowMs < lookup.dueMs + REFRESH_MS) {
        // To the end, so that the next call looks at another one.
        lookups.set(oldest, lookup);
        return undefined;
      }
    }
    const lookup = { dueMs: nowMs, failures: 0 };
    lookups.set(name, lookup);
    return lookup;
  }

  /** `ask` resolves with the time until it is due again. */
  #askIfDue(lookup: Lookup<unknown>, ask: () => Promise<number>): void {
    const { world } = this.#link;
    if (world.nowMs() < lookup.dueMs) return;
    // This holds if a Worker ends before the response.
    lookup.dueMs = world.nowMs() + RETRY_MS;
    lookup.learnedMs = undefined;
    // The call goes first, so that it gets the open connection, if there is one.
    world
      .sleep(0)
      .then(ask)
      .then(
        (validMs) => {
          lookup.learnedMs = world.nowMs();
          lookup.dueMs = lookup.learnedMs + validMs;
          lookup.failures = 0;
        },
        () => {
          lookup.dueMs = world.nowMs() + Math.min(REFRESH_MS, RETRY_MS * 2 ** lookup.failures++);
        },
      );
  }

  /** One attempt, which follows no redirect. */
  async #get(endpoint: string, target: string, headers = {}): Promise<HttpResponse> {
    const outcome = await exchange(
      this.#link,
      endpoint,
      { method: "GET", target, headers, repeatable: true, fresh: true, accept: [] },
      LOOKUP_TIMEOUT_MS,
    );
    if (isClientError(outcome)) throw outcome;
    return outcome;
  }
}

/** Every operation on a few atomic keys at a time. Each key's history must be linearizable. */
import type { GyreClient } from "../../../../src/client/client.ts";
import {
  checkLinearizable,
  type KeyOperation,
  type KeyRequest,
  type KeyResult,
} from "../../../support/linearizability.ts";
import { isError } from "./library.ts";
import type { Scene, Workload } from "./scene.ts";
import { CLOCK_SLACK_MS } from "./verdicts.ts";

const WORKERS = 8;
const KEYS_AT_ONCE = 2;
/** The workers then move on to new keys, which bounds the search. */
const OPERATIONS_PER_ROUND = 200;
const TTL_MS = 150;

interface Seen {
  readonly revision: number;
  readonly etag: string;
}

export class Registers implements Workload {
  readonly histories = new Map<string, KeyOperation[]>();
  readonly #scene: Scene;
  readonly #seen = new Map<string, Seen>();
  #count = 0;

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  run(): Promise<unknown> {
    return this.#scene.workers(WORKERS, 15, (worker) => {
      const client = this.#scene.clientsOf(worker);
      return () => this.#step(client());
    });
  }

  check(): Promise<string> {
    for (const [key, history] of this.histories) {
      const verdict = checkLinearizable(history);
      if (verdict.status !== "linearizable")
        this.#scene.report("linearizability", key, `${verdict.status}: ${verdict.explanation}`);
    }
    const all = [...this.histories.values()].flat();
    const unknown = all.filter(({ result }) => result === null).length;
    if (unknown === all.length) this.#scene.report("idle", "registers", "no operation succeeded");
    return Promise.resolve(
      `histories: ${all.length} operations on ${this.histories.size} keys, ${unknown} with an unknown outcome`,
    );
  }

  async #step(client: GyreClient): Promise<void> {
    const number = ++this.#count;
    const key = `register-${Math.floor(number / OPERATIONS_PER_ROUND)}-${this.#scene.below(KEYS_AT_ONCE)}`;
    const seen = this.#seen.get(key);
    const request = this.#choose(number, seen);
    const expires = (request.op === "put" || request.op === "touch") && this.#scene.random() < 0.3;
    const began = performance.now();
    let result: KeyResult | null = null;
    try {
      result = await this.#send(client, key, request, seen, expires ? TTL_MS / 1000 : 0);
    } catch (error) {
      if (isError(error, "GyreError") && error.status === 412) {
        const isRange = error.problem["reason"] === "out_of_range";
        const refusal: KeyResult = isRange
          ? { status: "out-of-range", value: String(error.problem["value"]) }
          : { status: "refused" };
        result = error.indeterminate ? null : refusal;
      } else if (!this.#scene.isUncertain(key, error) || request.op === "get") return;
    }
    const ended = performance.now();
    const mayLast = result === null || (expires && this.#scene.excusesLateExpiry(began));
    const latest = mayLast ? Number.POSITIVE_INFINITY : ended + TTL_MS + CLOCK_SLACK_MS;
    const shortest = TTL_MS - CLOCK_SLACK_MS;
    const lifetime = expires && {
      lifetime: { earliest: began + shortest, latest, shortest },
    };
    const history = this.histories.get(key) ?? [];
    history.push({
      request: { ...request, ...lifetime },
      began,
      ended,
      result,
      label: `#${number}`,
    });
    this.histories.set(key, history);
  }

  /** Values are numbers far apart, so that an add can follow a put and each result shows where it came from. */
  #choose(number: number, seen: Seen | undefined): KeyRequest {
    const value = String(number * 1_000);
    const unchanged = seen === undefined ? "present" : { revision: seen.revision };
    const choices: readonly KeyRequest[] = [
      { op: "get" },
      { op: "get" },
      { op: "get" },
      { op: "put", value },
      { op: "put", value, condition: "absent" },
      { op: "put", value, condition: unchanged },
      { op: "add", by: 1 },
      { op: "add", by: 2, max: 3 },
      { op: "touch" },
      { op: "take" },
      { op: "delete", condition: unchanged },
      { op: "delete" },
    ];
    return choices[this.#scene.below(choices.length)] as KeyRequest;
  }

  async #send(
    client: GyreClient,
    key: string,
    request: KeyRequest,
    seen: Seen | undefined,
    ttl: number,
  ): Promise<KeyResult> {
    const condition = request.op === "get" ? undefined : request.condition;
    const options =
      condition === "absent"
        ? { ifNoneMatch: "*" }
        : { ...(condition && { ifMatch: seen?.etag ?? "*" }) };
    switch (request.op) {
      case "get": {
        const got = await client.get(key);
        return got.status === "found"
          ? this.#saw(key, got, got.value.text())
          : { status: "absent" };
      }
      case "put":
        return this.#saw(key, await client.put(key, request.value, { ...options, ttl }));
      case "add": {
        const added = await client.add(key, request.by, { max: request.max });
        return this.#saw(key, added, String(added.value));
      }
      case "touch": {
        const touched = await client.touch(key, { ttl });
        return touched === undefined ? { status: "absent" } : this.#saw(key, touched);
      }
      case "take": {
        const taken = await client.take(key);
        return taken === undefined
          ? { status: "absent" }
          : { status: "ok", value: taken.text(), revision: taken.revision };
      }
      case "delete":
        await client.delete(key, options);
        return { status: "ok" };
    }
  }

  #saw(
    key: string,
    { revision, etag }: { readonly revision?: number | null; readonly etag: string | null },
    value?: string,
  ): KeyResult {
    if (!revision || !etag) throw new Error("The result lacks a revision or an ETag");
    this.#seen.set(key, { revision, etag });
    return { status: "ok", revision, ...(value !== undefined && { value }) };
  }
}

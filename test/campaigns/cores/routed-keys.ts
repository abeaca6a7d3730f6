/**
 * Plain keys through the routing client, with its retries and failover. Each key is put once, without a condition, and
 * then read strictly. So a put that two members have coordinated shows as two siblings. The operations go into the
 * history of the chaos workload, whose checkers then judge them.
 */
import {
  type BatchResult,
  type GyreClient,
  GyreConnectionError,
  GyreError,
} from "../../../src/client/client.ts";
import { sleep } from "../chaos/atomic/scene.ts";
import { type History, NONE, type Operation } from "../chaos/history.ts";
import type { KeyState } from "../chaos/key-client.ts";
import { readValue, textOf } from "../chaos/values.ts";
import { ROUTED } from "./failures.ts";

const SINGLE_WORKERS = 4;
const SINGLE_PAUSE_MS = 300;
/** Enough that each batch has keys of every stripe. */
const BATCH_KEYS = 12;
const BATCH_PAUSE_MS = 2_000;
const LARGE_PAUSE_MS = 4_000;
const STRICT = { consistency: "quorum", sloppy: false, conflict: "siblings" } as const;
/** The number of a value that no client wrote. The checkers report it as a phantom. */
const FOREIGN_WRITE = 1;

type Ending = Pick<Operation, "outcome" | "response"> & Partial<Pick<Operation, "shown">>;

export class RoutedKeys {
  readonly keys: KeyState[] = [];
  readonly #client: GyreClient;
  readonly #history: History;
  #workers: Promise<void>[] = [];
  #isRunning = true;

  constructor(client: GyreClient, history: History) {
    this.#client = client;
    this.#history = history;
  }

  start(): void {
    this.#workers = [
      ...Array.from({ length: SINGLE_WORKERS }, () =>
        this.#repeat(SINGLE_PAUSE_MS, () => this.#single("strict")),
      ),
      this.#repeat(LARGE_PAUSE_MS, () => this.#single("large")),
      this.#repeat(BATCH_PAUSE_MS, () => this.#batch()),
    ];
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#workers);
  }

  async #repeat(pauseMs: number, step: () => Promise<void>): Promise<void> {
    while (this.#isRunning) {
      await step();
      await sleep(2 * pauseMs * Math.random());
    }
  }

  async #single(group: "strict" | "large"): Promise<void> {
    const state = this.#newKey(group);
    const { name } = state;
    await this.#record([state], { kind: "put" }, async () => {
      await this.#client.put(name, textOf(name, 0, []), STRICT);
      return [{ outcome: "ok", response: "204" }];
    });
    await this.#record([state], { kind: "get" }, async () => {
      const got = await this.#client.get(name, STRICT);
      if (got.status === "missing") return [shownIn(name, [])];
      const values = got.status === "found" ? [got.value] : got.values;
      return [
        shownIn(
          name,
          values.map((value) => value.text()),
        ),
      ];
    });
  }

  async #batch(): Promise<void> {
    const states = Array.from({ length: BATCH_KEYS }, () => this.#newKey("strict"));
    const keys = states.map(({ name }) => name);
    await this.#record(states, { kind: "put", via: "batch" }, async () => {
      const puts = keys.map((key) => ({ op: "put", key, text: textOf(key, 0, []) }) as const);
      return (await this.#client.batch(puts, STRICT)).map(endingOfItem);
    });
    await this.#record(states, { kind: "get", via: "batch" }, async () => {
      const gets = keys.map((key) => ({ op: "get", key }) as const);
      // The final read looks for siblings.
      const results = await this.#client.batch(gets, { ...STRICT, conflict: "latest" });
      return results.map((result, at) => {
        const key = keys[at] as string;
        if (result.error?.["code"] === "not_found") return shownIn(key, []);
        return result.status === 200 ? shownIn(key, [result.text()]) : endingOfItem(result);
      });
    });
  }

  #newKey(group: "strict" | "large"): KeyState {
    const name = `${group}-routed-${this.keys.length}`;
    const state: KeyState = { name, group, writes: 1, pasts: new Map() };
    this.keys.push(state);
    return state;
  }

  /** `send` returns an ending for each key. If it throws, they all end alike. */
  async #record(
    states: readonly KeyState[],
    request: Pick<Operation, "kind" | "via">,
    send: () => Promise<readonly Ending[]>,
  ): Promise<void> {
    const invokedMs = performance.now();
    const endings = await send().catch((error: unknown) => states.map(() => endingOfError(error)));
    for (const [at, { name, group }] of states.entries()) {
      this.#history.add({
        ...request,
        group,
        key: name,
        process: ROUTED,
        session: null,
        node: ROUTED,
        invokedMs,
        completedMs: performance.now(),
        write: request.kind === "put" ? 0 : null,
        past: NONE,
        shown: [],
        ...(endings[at] ?? { outcome: "info", response: "200 without this key's result" }),
      });
    }
  }
}

function shownIn(key: string, texts: readonly string[]): Ending {
  const shown = texts.map((text) => readValue(key, text)?.write ?? FOREIGN_WRITE);
  return { outcome: "ok", response: texts.length === 0 ? "404 not_found" : "200", shown };
}

function endingOfItem({ status, error }: BatchResult): Ending {
  if (error === undefined) return { outcome: "ok", response: String(status) };
  const outcome = error["indeterminate"] === true ? "info" : "fail";
  return { outcome, response: `${status} ${error["code"]}` };
}

/** The checkers hold the client to its word that nothing was stored. */
function endingOfError(error: unknown): Ending {
  if (error instanceof GyreConnectionError)
    return { outcome: error.maybeSent ? "info" : "fail", response: "no response" };
  if (!(error instanceof GyreError)) throw error;
  const outcome = error.indeterminate ? "info" : "fail";
  return { outcome, response: `${error.status} ${error.code}` };
}

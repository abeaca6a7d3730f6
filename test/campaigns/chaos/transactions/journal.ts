/** Sends the reads and transactions of the groups, and records them for the verdicts. */
import type { GyreClient } from "../../../../src/client/client.ts";
import { until } from "../../../support/harness/requests.ts";
import { isError } from "../atomic/library.ts";
import type { Scene } from "../atomic/scene.ts";
import { type Group, type Operation, type State, valueIn } from "./groups.ts";
import type { Read, Sent } from "./verdicts.ts";

export interface Snapshot {
  readonly group: Group;
  readonly state: State;
  readonly etags: ReadonlyMap<string, string | null>;
}

export interface Request {
  readonly sent: Sent;
  /** Resolves with what this call has learned. A transaction that is sent again is a retry. */
  send(client: GyreClient): Promise<Sent["outcome"]>;
}

export class Journal {
  readonly groups: Group[] = [];
  readonly sent = new Map<string, Sent>();
  readonly reads: Read[] = [];
  readonly #scene: Scene;

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  /** Writes the group's first values. */
  async open(client: GyreClient, group: Group): Promise<void> {
    this.groups.push(group);
    const empty = { group, state: new Map(), etags: new Map() };
    const opening = this.transaction(empty, group.opening(), "dated");
    await until(
      `the opening of ${group.keys[0]}`,
      async () => (await opening.send(client)) === "committed" || undefined,
    );
  }

  /** Reads the whole group and checks its invariant. Undefined if the read fails. */
  async snapshot(client: GyreClient, group: Group): Promise<Snapshot | undefined> {
    const beganMs = performance.now();
    const name = group.keys[0] ?? "";
    const entries = await client
      .getTogether(group.keys)
      .catch((error) => void this.#scene.isUncertain(name, error));
    if (entries === undefined) return undefined;
    const state = new Map(entries.map(({ key, value }) => [key, value?.text()]));
    this.reads.push({ beganMs, endedMs: performance.now(), values: [...state] });
    const flaw = group.flaw(state);
    if (flaw !== null) this.#scene.report("invariant", name, flaw);
    return { group, state, etags: new Map(entries.map(({ key, etag }) => [key, etag])) };
  }

  /** Reads one key, and returns its value or null. Undefined if the read fails. */
  async get(client: GyreClient, key: string): Promise<string | null | undefined> {
    const beganMs = performance.now();
    try {
      const value = await client.getText(key);
      this.reads.push({ beganMs, endedMs: performance.now(), values: [[key, value]] });
      return value ?? null;
    } catch (error) {
      this.#scene.isUncertain(key, error);
      return undefined;
    }
  }

  /** Only a `dated` one, which has an idempotency key and an issue time, may be sent again. */
  transaction(read: Snapshot, operations: readonly Operation[], retries?: "dated"): Request {
    const sent = this.#record(read, operations);
    const options = retries === "dated" ? { idempotencyKey: sent.id, issuedMs: Date.now() } : {};
    return this.#request(sent, async (client) => {
      const transaction = client.transaction();
      for (const { op, key } of operations) {
        if (op === "put" || op === "check") transaction.check(key, read.etags.get(key) ?? null);
        if (op === "create") transaction.check(key, null);
        if (op === "put" || op === "create") transaction.put(key, sent.values[key] ?? "");
        if (op === "delete") transaction.delete(key);
        if (op === "add") transaction.add(key);
      }
      return (await transaction.commit(options)).ok;
    });
  }

  /** A conditional put of one key, outside any transaction. It changes only the name of the writer. */
  rewrite(read: Snapshot, key: string): Request {
    const sent = this.#record(read, [{ op: "put", key, value: valueIn(read.state, key) }]);
    return this.#request(sent, async (client) => {
      await client.put(key, sent.values[key] ?? "", { ifMatch: read.etags.get(key) ?? "" });
      return true;
    });
  }

  #record({ group, state }: Snapshot, operations: readonly Operation[]): Sent {
    const id = `t${this.sent.size}`;
    const values: Record<string, string> = {};
    const replaces: Record<string, string | null> = {};
    for (const operation of operations) {
      if (!("value" in operation)) continue;
      const { key, value } = operation;
      values[key] = JSON.stringify({ ...value, by: id });
      if (group.records.includes(key)) replaces[key] = state.get(key) ?? null;
    }
    const sent: Sent = { id, beganMs: performance.now(), values, replaces, outcome: "unknown" };
    this.sent.set(id, sent);
    return sent;
  }

  #request(sent: Sent, write: (client: GyreClient) => Promise<boolean>): Request {
    let wasUncertain = false;
    const failed = (error: unknown): Sent["outcome"] => {
      if (isError(error, "GyreError") && error.status === 412 && !error.indeterminate)
        return "refused";
      // A call that has stored nothing says nothing about an earlier one.
      return this.#scene.isUncertain(sent.id, error) || wasUncertain ? "unknown" : "refused";
    };
    const send = async (client: GyreClient): Promise<Sent["outcome"]> => {
      const outcome = await write(client).then((isOk) => (isOk ? "committed" : "refused"), failed);
      wasUncertain ||= outcome === "unknown";
      if (sent.outcome === "committed") return outcome;
      sent.outcome = outcome;
      if (outcome === "committed") {
        sent.ackedMs = performance.now();
      }
      return outcome;
    };
    return { sent, send };
  }
}

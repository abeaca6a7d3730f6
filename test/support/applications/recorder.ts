/** Makes the calls of applications, and records what they were told. */
import {
  type GetResult,
  type GyreClient,
  GyreConnectionError,
  GyreError,
  type GyreValue,
} from "../../../src/client/client.ts";
import type { Call, Items, Outcome, Read, Write } from "./history.ts";
import type { Store } from "./stores.ts";

export type UpdateMethod = "update" | "updateJson" | "updateJson with resolve";

/** The items in a stored value, which an adapter may have wrapped. */
function itemsIn(text: string): Items {
  const [list] = /\[[\d,]+\]/.exec(text) ?? [];
  if (list === undefined) throw new Error(`No application wrote the value ${text}`);
  return JSON.parse(list);
}

function itemsOf(values: readonly GyreValue[]): Items[] {
  return values.map((value) => itemsIn(value.text()));
}

function valuesOf(got: GetResult): readonly GyreValue[] {
  if (got.status === "missing") return [];
  return got.status === "found" ? [got.value] : got.values;
}

/** An item that one value has twice stays twice, for the checker to find. */
function merged(values: readonly Items[]): Items {
  return values.reduce((all, items) => all.concat(items.filter((id) => !all.includes(id))), []);
}

export class Recorder {
  readonly calls: Call[] = [];
  /** How often calls ended with each error, other than a failed condition. */
  readonly errors = new Map<string, number>();
  readonly #onCall: (call: Call) => void;
  #position = 0;
  #lastId = 0;

  constructor(onCall: (call: Call) => void = () => undefined) {
    this.#onCall = onCall;
  }

  /** `send` gets the id of the write. */
  async write(
    call: Pick<Write, "kind" | "key" | "via" | "expires" | "race">,
    send: (id: number) => Promise<unknown>,
  ): Promise<Outcome> {
    const [id, start] = [++this.#lastId, ++this.#position];
    const outcome = await this.#outcomeOf(call.via, send(id));
    this.#add({ ...call, id, start, end: ++this.#position, outcome });
    return outcome;
  }

  /** Appends an item with the method's default options. */
  async update(client: GyreClient, key: string, via: UpdateMethod): Promise<Outcome> {
    const id = ++this.#lastId;
    let start = ++this.#position;
    const change = (values: readonly Items[]): Items => {
      const shows = via === "updateJson" ? "one" : "all";
      this.#add({ kind: "read", key, via, start, end: ++this.#position, values, shows });
      start = ++this.#position;
      return [...merged(values), id];
    };
    let siblings: Items[] | undefined;
    const resolve = (values: readonly GyreValue[]): string => {
      siblings = itemsOf(values);
      return JSON.stringify(merged(siblings));
    };
    const changeJson = (value: Items | undefined): Items => {
      const values = siblings ?? (value === undefined ? [] : [value]);
      siblings = undefined;
      return change(values);
    };
    const sent =
      via === "update"
        ? client.update(key, (values) => JSON.stringify(change(itemsOf(values))))
        : client.updateJson(key, changeJson, via === "updateJson" ? {} : { resolve });
    const outcome = await this.#outcomeOf(via, sent);
    this.#add({ kind: "append", key, via, id, start, end: ++this.#position, outcome });
    return outcome;
  }

  /** Reads all siblings. Undefined if that fails. */
  readAll(
    client: GyreClient,
    key: string,
    shows: "all" | "final" = "all",
  ): Promise<readonly Items[] | undefined> {
    const consistency = shows === "final" ? "all" : undefined;
    return this.read({ key, via: "get of siblings", shows }, async () =>
      itemsOf(valuesOf(await client.get(key, { conflict: "siblings", consistency }))),
    );
  }

  /** Undefined unless the key has exactly one value. */
  async readVersion(
    client: GyreClient,
    key: string,
  ): Promise<{ readonly items: Items; readonly etag: string } | undefined> {
    let etag: string | undefined;
    const values = await this.read({ key, via: "get", shows: "one" }, async () => {
      const got = await client.get(key);
      if (got.status === "found" && got.siblings === 1) etag = got.etag;
      return itemsOf(valuesOf(got));
    });
    const items = values?.[0];
    return items === undefined || etag === undefined ? undefined : { items, etag };
  }

  async readThrough(store: Store, key: string): Promise<void> {
    await this.read({ key: store.prefix + key, via: store.name, shows: "one" }, async () => {
      const text = await store.get(key);
      return typeof text === "string" ? [itemsIn(text)] : [];
    });
  }

  /** Undefined if `send` fails. */
  async read(
    call: Pick<Read, "key" | "via" | "shows">,
    send: () => Promise<readonly Items[]>,
  ): Promise<readonly Items[] | undefined> {
    const start = ++this.#position;
    const sent = send();
    if ((await this.#outcomeOf(call.via, sent)) !== "acknowledged") return undefined;
    const values = await sent;
    this.#add({ ...call, kind: "read", start, end: ++this.#position, values });
    return values;
  }

  /** @throws any error that is not the client's own. */
  async #outcomeOf(via: string, sent: Promise<unknown>): Promise<Outcome> {
    try {
      await sent;
      return "acknowledged";
    } catch (error) {
      if (error instanceof GyreConnectionError)
        return this.#failure(`${via}: connection`, error.maybeSent);
      if (!(error instanceof GyreError)) throw error;
      if (error.code === "precondition_failed" && !error.indeterminate) return "refused";
      return this.#failure(`${via}: ${error.code}`, error.indeterminate);
    }
  }

  #failure(cause: string, mayBeStored: boolean): Outcome {
    const outcome = mayBeStored ? "unknown" : "failed";
    const name = `${cause} (${outcome})`;
    this.errors.set(name, (this.errors.get(name) ?? 0) + 1);
    return outcome;
  }

  #add(call: Call): void {
    this.calls.push(call);
    this.#onCall(call);
  }
}

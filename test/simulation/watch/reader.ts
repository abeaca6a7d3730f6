/** One reader of `GET /v1/watch/{ns}`. It does only what it is told, so a directed schedule can drive it too. */
import type { LiveBody, LiveBodySink } from "../../../src/env/live-body.ts";
import { urlOf } from "../client-call.ts";
import type { SimProcess } from "../sim-process.ts";
import type { World } from "../world.ts";
import { describeKey, eventsOf, queryOf, type StreamEvent, type WatchPlan } from "./events.ts";
import { ReaderJudge } from "./reader-judge.ts";
import type { Token } from "./token.ts";
import type { WatchBook } from "./watch-book.ts";

/** Events take this long for each number of their reader, so that readers act in one order on every runtime. */
const LAG_MS = 1 / 1_024;

interface Connection {
  readonly process: SimProcess;
  body: ReadableStreamDefaultReader<Uint8Array> | null;
  isReading: boolean;
}

export class Reader {
  readonly name: string;
  readonly judge: ReaderJudge;
  /** Called after each event has been checked. */
  onEvent: (event: StreamEvent) => void = () => undefined;
  /** Once it is refused, the reader resumes without it. */
  token: Token | null = null;
  readonly #world: World;
  readonly #plan: WatchPlan;
  readonly #lagMs: number;
  #connection: Connection | null = null;
  #isPaused = false;

  /** REQUIRES: each reader of a world has its own number. */
  constructor(book: WatchBook, number: number, plan: WatchPlan) {
    this.name = `reader ${number}`;
    this.#plan = { omitDeleted: number % 2 === 0, ...plan };
    this.judge = new ReaderJudge(book, this.name, this.#plan);
    this.#world = book.world;
    this.#lagMs = (number + 1) * LAG_MS;
  }

  /** Null if it has no connection, or if that node has died. */
  get node(): number | null {
    return this.#connection?.process.alive === true ? this.#connection.process.index : null;
  }

  /** Leaves its node, and resumes at this one with its last id. */
  connect(node: number): void {
    this.disconnect();
    const { process } = this.#world.node(node);
    if (process?.alive !== true) return;
    const connection: Connection = { process, body: null, isReading: false };
    this.#connection = connection;
    process.deliver(() => this.#guard(connection, this.#open(connection)));
  }

  disconnect(): void {
    if (this.#connection === null) return;
    this.#trace("leaves");
    this.#cancel(this.#connection);
    this.#connection = null;
  }

  /** Stops reading after the chunk that it is waiting for. */
  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    if (this.#connection !== null) this.#read(this.#connection);
  }

  async #open(connection: Connection): Promise<void> {
    const { index, node } = connection.process;
    if (connection !== this.#connection || node === null) return;
    const { id } = this.judge.last;
    const url = urlOf(index, `/v1/watch/${this.#plan.space}`, queryOf(this.#plan));
    this.#trace(`${id === "" ? "starts" : "resumes"} ${url}`);
    this.judge.opened();
    const headers = new Headers({ "last-event-id": id });
    if (this.#plan.omitDeleted) headers.set("accept", "text/event-stream; deleted=omit");
    if (this.token !== null) headers.set("authorization", this.token.authorization);
    const response = await node.fetch(new Request(url, { headers }), {
      respondLive: (head, body) => new Response(this.#streamOf(index, body), { headers: head }),
    });
    if (response.ok) connection.body = response.body?.getReader() ?? null;
    if (connection !== this.#connection) this.#cancel(connection);
    this.#arrive(connection, () => {
      if (!response.ok) return this.#ended(index, response.status);
      if (id !== "") this.#world.count("watch resumed");
      this.#read(connection);
    });
  }

  /** Checks the token at the moment of each write. A revocation may be stored before the read resolves (seed 4074). */
  #streamOf(node: number, body: LiveBody): ReadableStream<Uint8Array> {
    const { token } = this;
    const start = (sink: LiveBodySink): void =>
      body.start({
        enqueue: (chunk) => {
          if (token?.isRevokedAt(node) && eventsOf(chunk).some(({ name }) => name !== "end")) {
            this.#world.violate("watch-tokens", `${this.name} gets events with a revoked token`);
          }
          sink.enqueue(chunk);
        },
        close: () => sink.close(),
        error: (reason) => sink.error(reason),
      });
    const source = { start, pull: () => body.pull(), cancel: () => body.cancel() };
    return new ReadableStream<Uint8Array>(source, { highWaterMark: 0 });
  }

  #read(connection: Connection): void {
    const { body, process, isReading } = connection;
    if (body === null || isReading || this.#isPaused || connection !== this.#connection) return;
    connection.isReading = true;
    const read = async (): Promise<void> => {
      const { value } = await body.read();
      this.#arrive(connection, () => {
        connection.isReading = false;
        if (value === undefined) return this.disconnect();
        for (const event of eventsOf(value))
          if (connection === this.#connection) this.#take(process.index, event);
        this.#read(connection);
      });
    };
    // A read runs the node's code, so it waits while the process is stalled.
    process.clock.after(0, () => this.#guard(connection, read()));
  }

  #take(node: number, event: StreamEvent): void {
    if (event.name === "end") this.#ended(node, event.data.status);
    else if (event.name === "reset") {
      this.#trace("is reset");
      this.judge.reset();
    } else if (event.name === "sync") {
      this.#trace(`gets a mark ${event.data.atMs}`);
      this.judge.marked(event.id, event.data.atMs);
    } else {
      this.#trace(`gets ${event.data.key}: ${describeKey(event.data)}`);
      this.judge.told(event.data);
    }
    this.onEvent(event);
  }

  /** A client takes any status but 503 as final. */
  #ended(node: number, status: number): void {
    this.#world.count(`watch ended ${status}`);
    this.#trace(`is ended with ${status}`);
    if (status === 401 && this.token?.isRevokedAt(node)) this.token = null;
    else if (status !== 503)
      this.#world.violate("watch-resume", `${this.name} is ended with ${status}`);
    this.disconnect();
  }

  #arrive(connection: Connection, act: () => void): void {
    if (!connection.process.alive) return;
    this.#world.clock.after(this.#lagMs, () => {
      if (connection === this.#connection) act();
    });
  }

  #cancel(connection: Connection): void {
    const { body, process } = connection;
    if (body !== null)
      process.clock.after(this.#lagMs, () => this.#guard(connection, body.cancel()));
  }

  #guard({ process }: Connection, work: Promise<void>): void {
    work.catch((error: unknown) => {
      if (process.alive) this.#world.violate("watch-events", `${this.name} fails: ${error}`);
    });
  }

  #trace(text: string): void {
    this.#world.trace.add(this.#world.nowMs, `${this.name} ${text}`);
  }
}

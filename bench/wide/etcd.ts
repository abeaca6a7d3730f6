/** Three members of etcd, asked through the package `etcd3`, so that its figures include a real client as Gyre's do. */
import { createRequire } from "node:module";
import { ensureEtcdClient } from "../../scripts/packages/ensure.mjs";
import { freePortRange } from "../../test/support/harness/ports.ts";
import { etcd } from "../peers-stores.ts";
import { type Server, Workspace } from "../servers.ts";
import { inSlices, KEYS, keyOf, VALUE } from "./calls.ts";
import { cpuUsOf, type Meter } from "./meter.ts";

interface Range {
  prefix(prefix: string): Range;
  inRange(range: { start: string; end: string }): Range;
  limit(count: number): Range;
  keys(): Promise<string[]>;
  strings(): Promise<Record<string, string>>;
  count(): Promise<number>;
}

interface Watcher {
  on(event: "put", listener: (changed: { key: Buffer }) => void): Watcher;
  cancel(): Promise<void>;
}

interface Executable {
  exec(): Promise<unknown>;
}

/** The part of the package that is used here. Its own types are absent until a run has installed it. */
interface Etcd3 {
  get(key: string): { string(): Promise<string | null> };
  getAll(): Range;
  put(key: string): { value(value: string): Executable };
  delete(): { key(key: string): Executable; prefix(prefix: string): Executable };
  lock(key: string): { acquire(): Promise<{ release(): Promise<void> }> };
  watch(): { prefix(prefix: string): { create(): Promise<Watcher> } };
  kv: { txn(request: { compare?: object[]; success: object[] }): Promise<unknown> };
}

const OPERATIONS_MAX = 1_000;

const putOf = (key: string): object => ({
  request_put: { key: Buffer.from(key), value: Buffer.from(VALUE) },
});

export class Etcd implements Meter {
  readonly title: string;
  readonly api: Etcd3;
  readonly program: string;
  readonly address: string;
  readonly #servers: readonly Server[];

  static async start(program: string): Promise<Etcd> {
    await ensureEtcdClient();
    const port = await freePortRange([0, 1, 2, 3, 4, 5]);
    const options = { "max-txn-ops": OPERATIONS_MAX, "election-timeout": 5_000 };
    const { title, servers } = await etcd(new Workspace(), program, port, { options });
    await Promise.all(servers.map((server) => server.start()));
    const store = new Etcd(title, program, port, servers);
    await store.write(Array.from({ length: KEYS }, (_, index) => keyOf(index)));
    return store;
  }

  private constructor(title: string, program: string, port: number, servers: readonly Server[]) {
    this.title = title;
    this.program = program;
    this.address = `127.0.0.1:${port}`;
    this.#servers = servers;
    const manifest = new URL("../../scripts/packages/etcd-client/package.json", import.meta.url);
    const library = createRequire(manifest)("etcd3");
    // gRPC would send even these requests to a proxy that the environment names.
    const grpcOptions = { "grpc.enable_http_proxy": 0, "grpc.max_receive_message_length": -1 };
    this.api = new library.Etcd3({ hosts: `http://${this.address}`, grpcOptions });
  }

  write(keys: readonly string[]): Promise<void> {
    return inSlices(keys, OPERATIONS_MAX, (some) => this.api.kv.txn({ success: some.map(putOf) }));
  }

  read(keys: readonly string[]): Promise<unknown> {
    const success = keys.map((key) => ({ request_range: { key: Buffer.from(key) } }));
    return this.api.kv.txn({ success });
  }

  putIfAbsent(key: string): Promise<unknown> {
    const absent = { key: Buffer.from(key), target: "Create", result: "Equal", create_revision: 0 };
    return this.api.kv.txn({ compare: [absent], success: [putOf(key)] });
  }

  cpuUs(): number {
    return cpuUsOf(this.#servers);
  }
}

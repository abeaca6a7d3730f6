/**
 * Measures what the erasure of old values adds to a put in the database alone, without HTTP, hashing and peers. Two
 * databases take the same puts in turns. One has `secure_delete` and ends with a pass, and the other has neither.
 * The difference is then compared with the processor time of a whole put on one node.
 *
 *     npm run bench -- erasure [--commits 2000] [--port 7500]
 *
 * Needs Linux, for the bytes written.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { createSystemHasher } from "../runtimes/system/system-hasher.ts";
import { utf8Encode } from "../src/core/base/bytes.ts";
import { openSqliteDisk } from "../src/storage/sqlite/open-sqlite-disk.ts";
import { readCommandLine } from "../test/support/command-line.ts";
import { systemDriver, temporaryDirectory } from "../test/support/sqlite-drivers.ts";
import { runLoad, Workspace } from "./servers.ts";
import { loadOn } from "./usual.ts";

const { commits, port } = await readCommandLine({
  name: "npm run bench -- erasure",
  description: "What the erasure of old values adds to a put",
  options: {
    commits: { type: "count", default: 2_000, description: "Commits of each measurement" },
    port: { type: "count", default: 7500, description: "First of the ports used" },
  },
});
/** The size of a value, and the puts of one commit. */
const LOADS = [
  [100, 16],
  [4_000, 8],
  [64_000, 1],
] as const;
/** How often the overwrites replace each key. */
const OVERWRITES = 4;
const driver = await systemDriver();
const hasher = await createSystemHasher();

function bytesWritten(): number {
  return Number(/wchar: (\d+)/.exec(readFileSync("/proc/self/io", "utf8"))?.[1]);
}

class Subject {
  us = 0;
  bytes = 0;
  readonly #directory = temporaryDirectory();
  readonly #path = join(this.#directory.path, "gyre.db");
  readonly #database = driver.open(this.#path, { readOnly: false });
  readonly #disk = openSqliteDisk({ name: driver.name, open: () => this.#database }, this.#path, {
    hasher,
    durability: "process",
  });
  #sequence = 0;

  constructor(isErasing: boolean) {
    if (!isErasing) this.#database.exec("PRAGMA secure_delete=OFF");
  }

  commit(puts: number, keys: number, body: Uint8Array): void {
    this.#disk.begin();
    for (let i = 0; i < puts; i++) {
      const sequence = ++this.#sequence;
      const position = Math.imul(sequence % keys, 0x9e37_79b1) >>> 0;
      const row = {
        namespace: 1,
        key: utf8Encode(`key-${position}`),
        position,
        sequence,
        minted: null,
      };
      this.#disk.put({
        ...row,
        headSum: new Uint8Array(8),
        head: new Uint8Array(60),
        body: body.fill(1 + (sequence % 251)),
      });
    }
    this.#disk.commit();
    // As often as a node that checkpoints in the background.
    if (this.#disk.logSize >= 0.5) this.#disk.maintain();
  }

  erase(): void {
    do this.#disk.maintain();
    while (this.#database.eraseUnused?.(512));
  }

  measure(act: () => void): void {
    const bytes = bytesWritten();
    const before = process.cpuUsage();
    act();
    const { user, system } = process.cpuUsage(before);
    this.us += user + system;
    this.bytes += bytesWritten() - bytes;
  }

  close(): void {
    this.#disk.close();
    this.#directory.remove();
  }
}

/** The processor time of a node for one put over HTTP, in microseconds. It overwrites, which is the cheaper kind. */
async function wholePutUs(bodyBytes: number, connections: number): Promise<number> {
  const workspace = new Workspace();
  const server = workspace.node("node", "erasure", port);
  try {
    await server.start();
    const load = {
      ...loadOn([server], "PUT", 3),
      bodyBytes,
      keys: 2_000,
      connections,
      warmupSeconds: 0,
    };
    // The compilers' work falls into this run.
    await runLoad(load);
    const beforeMs = server.cpuMs();
    const { succeeded, failures } = await runLoad(load);
    if (failures > 0) throw new Error(`Cannot measure: ${failures} requests have failed`);
    return (1_000 * (server.cpuMs() - beforeMs)) / succeeded;
  } finally {
    await server.kill();
    workspace.remove();
  }
}

function compare(valueBytes: number, puts: number, isOverwrite: boolean, wholeUs: number): string {
  const body = new Uint8Array(valueBytes);
  const total = commits * puts;
  const keys = isOverwrite ? Math.ceil(total / OVERWRITES) : total;
  const [plain, erasing] = [new Subject(false), new Subject(true)];
  if (isOverwrite) for (const each of [plain, erasing]) each.commit(keys, keys, body);
  // The first pass visits the whole file, and starts the tracking of written pages.
  erasing.erase();
  for (let i = 0; i < commits; i++) {
    const order = i % 2 === 0 ? [plain, erasing] : [erasing, plain];
    for (const each of order) each.measure(() => each.commit(puts, keys, body));
  }
  erasing.measure(() => erasing.erase());
  for (const each of [plain, erasing]) each.close();
  const change = (field: "us" | "bytes", digits: number): string =>
    `${(plain[field] / total).toFixed(digits)} -> ${(erasing[field] / total).toFixed(digits)} (${(100 * (erasing[field] / plain[field] - 1)).toFixed(1)} %)`;
  const share = (100 * (erasing.us - plain.us)) / total / wholeUs;
  return `${valueBytes} B, ${isOverwrite ? "overwrites" : "new keys"}: µs ${change("us", 1)}, bytes ${change("bytes", 0)}; ${share.toFixed(1)} % of a whole put of ${wholeUs.toFixed(0)} µs`;
}

console.log(`${driver.name}. For each put, without and with erasure:`);
for (const [valueBytes, puts] of LOADS) {
  const wholeUs = await wholePutUs(valueBytes, 2 * puts);
  for (const isOverwrite of [false, true])
    console.log(compare(valueBytes, puts, isOverwrite, wholeUs));
}

/** An in-memory platform for the CLI. Files are a map, servers are functions, and only sleeps advance the time. */

import { createHash } from "node:crypto";
import { isInRange } from "../../runtimes/cli/address-range.ts";
import { systemCrypto } from "../../runtimes/system/system-crypto.ts";
import { runCli } from "../../src/cli/main.ts";
import { fileText } from "../../src/config/file-text.ts";
import type { CliFiles, Platform, Sha256 } from "../../src/program/platform/platform.ts";
import type { HttpWorld } from "./http-world.ts";

export type FakeServer = (request: {
  readonly url: string;
  readonly method: string;
  readonly target: string;
  readonly headers: Headers;
  readonly body: Uint8Array | undefined;
}) => Promise<Response>;

export interface FakePlatform extends Platform {
  readonly stored: Map<string, Uint8Array>;
  readonly environment: Record<string, string | undefined>;
  /** By origin, such as `http://127.0.0.1:7070`; others refuse the connection. */
  readonly servers: Map<string, FakeServer>;
  /** All that was written. */
  out(): Uint8Array;
  outText(): string;
  errText(): string;
  stdinBytes: Uint8Array;
  stdinIsTerminal: boolean;
  stdinFileBytes: number | null;
  stdoutIsTerminal: boolean;
  stderrIsTerminal: boolean;
  confirms: boolean;
  /** What onStopSignal was given. */
  readonly stopListeners: Set<(signal: string) => void>;
  /** Runs one command line on it. */
  run(...argv: string[]): Promise<number>;
}

/** What Node's fetch throws when the connection is refused. */
export function connectionRefused(url: string): TypeError {
  return new TypeError("fetch failed", {
    cause: Object.assign(new Error(`connect ECONNREFUSED ${new URL(url).host}`), {
      code: "ECONNREFUSED",
      syscall: "connect",
    }),
  });
}

export function createFakePlatform(): FakePlatform {
  let draws = 0;
  let nowMs = 0;
  const out: Uint8Array[] = [];
  const err: Uint8Array[] = [];
  const stored = new Map<string, Uint8Array>();
  const servers = new Map<string, FakeServer>();
  const stopListeners = new Set<(signal: string) => void>();
  const output = (chunks: Uint8Array[]) => ({
    get isTerminal() {
      return chunks === out ? platform.stdoutIsTerminal : platform.stderrIsTerminal;
    },
    write: (data: string | Uint8Array) => {
      chunks.push(typeof data === "string" ? new TextEncoder().encode(data) : data.slice());
      return Promise.resolve();
    },
  });
  const platform: FakePlatform = {
    runtime: "node",
    version: "0.1.0",
    command: "gyre",
    environment: {},
    stdout: output(out),
    stderr: output(err),
    stdin: {
      get isTerminal() {
        return platform.stdinIsTerminal;
      },
      fileBytes: () => platform.stdinFileBytes,
      stream: () => streamOf(platform.stdinBytes, 7),
    },
    files: memoryFiles(stored),
    sources: {
      inspect: (path) => Promise.resolve({ kind: "other", realPath: path }),
      listFolder: () => Promise.reject(new Error("no folders here")),
      readFile: () => Promise.reject(new Error("no folders here")),
      openSqlite: () => Promise.reject(new Error("no databases here")),
      connectRedis: () => Promise.reject(new Error("no Redis here")),
    },
    fetch: (url, init) => callServer(servers, url, init),
    fetchPatiently: (url, init) => callServer(servers, url, init),
    trusting: () => platform,
    isInRange,
    fetchBucket: (url, { method, headers, body }) =>
      callServer(servers, url, { method, headers, ...(body && { body: body as BodyInit }) }),
    clock: {
      wallMs: () => 1_767_225_600_000 + nowMs,
      monotonicMs: () => nowMs,
      after: (delayMs, act) => {
        const handle = setImmediate(() => {
          nowMs += delayMs;
          act();
        });
        return { cancel: () => clearImmediate(handle) };
      },
      endOfTurn: (act) => void setImmediate(act),
    },
    random: {
      // Each draw differs in its last byte, as idempotency keys must.
      bytes: (count) => new Uint8Array(count).fill(0xcd).fill(0xcd + draws++, -1),
      below: (limit) => Math.floor(limit / 2),
    },
    sha256,
    crypto: systemCrypto,
    progressBar: () => null,
    clearScreen: () => void out.push(new TextEncoder().encode("\u001b[2J")),
    confirm: () => Promise.resolve(platform.confirms),
    onStopSignal: (act) => {
      stopListeners.add(act);
      return () => stopListeners.delete(act);
    },
    exitNow: (code) => {
      throw new Error(`exitNow(${code})`);
    },
    startNode: () => Promise.reject(new Error("no node here")),
    openMachineHost: () => Promise.reject(new Error("no members here")),
    usableCores: () => 1,
    usableMemoryBytes: () => 64 * 1024 ** 3,
    keepOwnerOf: () => undefined,
    ignoreInGit: () => undefined,
    isRootsOwn: () => false,
    openDataWorld: () => Promise.reject(new Error("no data directories here")),
    openMachine: () => Promise.reject(new Error("no machine here")),
    spawnGyre: () => Promise.reject(new Error("no processes here")),
    isPortFree: () => Promise.resolve(true),
    stored,
    servers,
    out: () => joined(out),
    outText: () => new TextDecoder().decode(joined(out)),
    errText: () => new TextDecoder().decode(joined(err)),
    stdinBytes: new Uint8Array(0),
    stdinIsTerminal: false,
    stdinFileBytes: null,
    stdoutIsTerminal: false,
    stderrIsTerminal: false,
    confirms: false,
    stopListeners,
    run: (...argv) => runCli(argv, platform),
  };
  return platform;
}

/** The real HTTP application as one of the platform's servers. */
export function serverOf(world: HttpWorld): FakeServer {
  return ({ method, target, headers, body }) =>
    world.call(method, target, {
      headers: Object.fromEntries(headers),
      ...(body === undefined ? {} : { body }),
    });
}

async function callServer(
  servers: ReadonlyMap<string, FakeServer>,
  url: string,
  init: RequestInit = {},
): Promise<Response> {
  init.signal?.throwIfAborted();
  const { origin } = new URL(url);
  const server = servers.get(origin);
  if (server === undefined) throw connectionRefused(url);
  const isRead = init.body instanceof Blob || init.body instanceof ReadableStream;
  const body = isRead ? await new Response(init.body).arrayBuffer() : init.body;
  return await server({
    url,
    method: init.method ?? "GET",
    target: url.slice(origin.length),
    headers: new Headers(init.headers),
    body: bytesOf(body),
  });
}

export function streamOf(bytes: Uint8Array, chunkBytes: number): ReadableStream<Uint8Array> {
  let at = 0;
  return new ReadableStream<Uint8Array>({
    pull: (controller) => {
      if (at >= bytes.length) {
        controller.close();
        return;
      }
      controller.enqueue(bytes.slice(at, at + chunkBytes));
      at += chunkBytes;
    },
  });
}

function bytesOf(body: RequestInit["body"]): Uint8Array | undefined {
  if (typeof body === "string") return new TextEncoder().encode(body);
  return body instanceof ArrayBuffer ? new Uint8Array(body) : (body as Uint8Array | undefined);
}

function sha256(): Sha256 {
  const hash = createHash("sha256");
  return {
    update: (bytes) => void hash.update(bytes),
    hex: () => hash.copy().digest("hex"),
  };
}

function memoryFiles(stored: Map<string, Uint8Array>): CliFiles {
  return {
    readText: async (path) => {
      const bytes = stored.get(path);
      return bytes && fileText(path, bytes);
    },
    readLossyText: async (path) => {
      const bytes = stored.get(path);
      return bytes && new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
    },
    writeText: (path, text) => {
      stored.set(path, new TextEncoder().encode(text));
      return Promise.resolve();
    },
    readBytes: (path) => Promise.resolve(stored.get(path)?.slice()),
    writeBytes: (path, bytes) => Promise.resolve(void stored.set(path, bytes.slice())),
    list: (folder) => {
      const inside = [...stored.keys()].filter((path) => path.startsWith(`${folder}/`));
      const parts = inside.map((path) => path.slice(folder.length + 1).split("/"));
      const entries = new Map(parts.map(([name = "", below]) => [name, below !== undefined]));
      return Promise.resolve(Array.from(entries, ([name, isFolder]) => ({ name, isFolder })));
    },
    destinationFault: () => null,
    removeEmptyDirectory: () => Promise.resolve(),
    openRead: (path) => {
      const bytes = stored.get(path);
      if (bytes === undefined)
        return Promise.reject(new Error(`Cannot read ${path}: no such file`));
      return Promise.resolve({ sizeBytes: bytes.length, stream: streamOf(bytes, 1000) });
    },
    openBlob: (path) => Promise.resolve(new Blob([(stored.get(path) as Uint8Array).slice()])),
    openWrite: (path, keepBytes) => {
      stored.set(path, (stored.get(path) ?? new Uint8Array(0)).slice(0, keepBytes));
      return Promise.resolve({
        write: (data) => {
          const bytes = typeof data === "string" ? new TextEncoder().encode(data) : data;
          stored.set(path, joined([stored.get(path) ?? new Uint8Array(0), bytes]));
          return Promise.resolve();
        },
        sync: () => Promise.resolve(),
        close: () => Promise.resolve(),
      });
    },
    sizeBytes: (path) => Promise.resolve(stored.get(path)?.length),
    makeDirectory: () => Promise.resolve(),
    remove: (path) => {
      stored.delete(path);
      return Promise.resolve();
    },
  };
}

function joined(chunks: readonly Uint8Array[]): Uint8Array {
  const all = new Uint8Array(chunks.reduce((sum, chunk) => sum + chunk.length, 0));
  let at = 0;
  for (const chunk of chunks) {
    all.set(chunk, at);
    at += chunk.length;
  }
  return all;
}

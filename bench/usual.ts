/** The default load of most benchmarks, and helpers for their reports. */
import { setTimeout as pause } from "node:timers/promises";
import type { LoadOptions } from "./load.ts";
import type { Server } from "./servers.ts";

/** Skipped at the start of a short run, while its connections are new and the previous run may still be writing. */
export const SETTLING_SECONDS = 0.3;
export const USUAL_KEYS = 10_000;

/** A closed loop with 64 connections, 10,000 keys and 100-byte values. */
export function loadOn(
  servers: readonly Server[],
  method: LoadOptions["method"],
  seconds: number,
): LoadOptions {
  const ports = servers.map(({ port }) => port);
  const path = "/v1/kv/default/key-{n}";
  return {
    ports,
    method,
    path,
    seconds,
    warmupSeconds: 1,
    connections: 64,
    keys: USUAL_KEYS,
    bodyBytes: 100,
  };
}

const CREATE_TRIES = 40;

/** Retries, because a kind is refused until gossip has shown that every member supports it. */
export async function createNamespace([server]: readonly Server[], name: string, kind: object) {
  const url = `http://127.0.0.1:${server?.port}/v1/namespaces/${name}`;
  for (let tried = 1; server !== undefined; tried++) {
    const headers = { "content-type": "application/json" };
    const response = await fetch(url, { method: "PUT", headers, body: JSON.stringify(kind) });
    const text = await response.text();
    if (response.ok) return;
    if (tried === CREATE_TRIES) throw new Error(`Cannot create namespace ${name}: ${text}`);
    await pause(250);
  }
}

/** Total CPU time of these servers so far. */
export function cpuMsOf(servers: readonly Server[], threads: "all" | "main" = "all"): number {
  return servers.reduce((sum, server) => sum + server.cpuMs(threads), 0);
}

export function median(figures: readonly number[]): number {
  const sorted = figures.toSorted((a, b) => a - b);
  const middle = (sorted.length - 1) / 2;
  return ((sorted[Math.floor(middle)] ?? 0) + (sorted[Math.ceil(middle)] ?? 0)) / 2;
}

/** Prints a row of a table in Markdown. */
export function row(...cells: readonly (string | number)[]): void {
  console.log(`| ${cells.join(" | ")} |`);
}

/** Request and polling helpers for end-to-end tests. Tests wait for a state, never for a fixed time. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { fetchFrom } from "../https.ts";
import { gyreCommand } from "./dev-cluster.ts";

/** Longer than any deadline that a test gives a node, so a timeout means that the node never responded. */
const TIMEOUT_MS = 45_000;
const POLL_MS = 100;

export interface Reply {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Buffer;
}

export interface Asked {
  readonly method?: string;
  readonly body?: string | Uint8Array<ArrayBuffer>;
  readonly headers?: Readonly<Record<string, string>>;
}

/** @throws TimeoutError when the node left the request unanswered; TypeError when it cannot be reached. */
export async function ask(url: string, asked: Asked = {}): Promise<Reply> {
  const response = await fetchFrom(url, { ...asked, signal: AbortSignal.timeout(TIMEOUT_MS) });
  const body = Buffer.from(await response.arrayBuffer());
  return { status: response.status, headers: response.headers, body };
}

/** As `ask`, but waits for a node that a busy machine has stalled. It executes no request until it has caught up. */
export function askWhenReady(url: string, asked: Asked = {}): Promise<Reply> {
  return until(`${url} to be ready`, async () => {
    const response = await ask(url, asked);
    return response.status === 503 && jsonOf<Problem>(response).code === "not_ready"
      ? undefined
      : response;
  });
}

export function jsonOf<T>(response: Reply): T {
  return JSON.parse(response.body.toString("utf8")) as T;
}

/** The fields of a problem response that tests check. */
export interface Problem {
  readonly code: string;
  readonly detail: string;
  readonly requestId: string;
  readonly indeterminate?: boolean;
  readonly needed?: number;
  readonly acks?: { readonly primary: number; readonly fallback: number; readonly of: number };
}

export interface ClusterView {
  readonly nodes: readonly {
    readonly id: string;
    readonly region: string;
    readonly url: string;
    readonly state: string;
  }[];
}

/** `gyre status --json`, as an operator runs it. @throws Error when it fails. */
export async function gyreStatus(url: string): Promise<ClusterView> {
  const [command, ...prefix] = gyreCommand("node");
  const run = promisify(execFile);
  const { stdout } = await run(command, [...prefix, "status", "--json", "--url", url]);
  return JSON.parse(stdout) as ClusterView;
}

/** Polls until the probe returns a value. @throws Error after `timeoutMs`. The default allows for a busy machine. */
export async function until<T>(
  what: string,
  probe: () => Promise<T | undefined> | T | undefined,
  timeoutMs = 60_000,
  pollMs = POLL_MS,
): Promise<T> {
  const giveUpAt = performance.now() + timeoutMs;
  for (;;) {
    const value = await probe();
    if (value !== undefined) return value;
    if (performance.now() > giveUpAt)
      throw new Error(`Timed out after ${timeoutMs} ms waiting for ${what}`);
    await new Promise((wake) => setTimeout(wake, pollMs));
  }
}

/** Runs `act` for every item, `workers` at a time. */
export async function parallel<T>(
  items: readonly T[],
  workers: number,
  act: (item: T, index: number) => Promise<void>,
): Promise<void> {
  const entries = items.entries();
  const work = async (): Promise<void> => {
    for (const [index, item] of entries) await act(item, index);
  };
  await Promise.all(Array.from({ length: workers }, work));
}

/** Every key of a namespace in the order of the listing. @throws Error when a page is not 200. */
export async function listAll(url: string, namespace: string, prefix = ""): Promise<string[]> {
  const names: string[] = [];
  let cursor = "";
  for (;;) {
    const query = `prefix=${encodeURIComponent(prefix)}&limit=1000${cursor}`;
    const response = await ask(`${url}/v1/keys/${namespace}?${query}`);
    if (response.status !== 200) throw new Error(`list: ${response.status} ${response.body}`);
    const page = jsonOf<{ keys: { name: string }[]; complete: boolean; cursor?: string }>(response);
    names.push(...page.keys.map((key) => key.name));
    if (page.complete) return names;
    cursor = `&cursor=${encodeURIComponent(page.cursor ?? "")}`;
  }
}

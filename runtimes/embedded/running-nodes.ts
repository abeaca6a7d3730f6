/**
 * The embedded nodes of this process, by data directory. Hot reloading runs `createNode` again while the first node is
 * still running, so a second call gets the running node (docs/internals/embedding.md#an-embedded-node-never-exits).
 */
import { resolve } from "node:path";
import type { ClientFetch } from "../http-server/listener.ts";
import { followLinks } from "../system/follow-links.ts";
import type { EmbeddedNode, NodeLogger, NodeOptions } from "./options.ts";

/** What the callers of `createNode` share. It has no classes: each caller may have its own copy of the modules. */
export interface RunningNode extends Pick<EmbeddedNode, "id" | "urls" | "failed" | "removed"> {
  readonly fetch: ClientFetch;
  /** Resolves when the node has closed or failed, and has released its directory and addresses. */
  readonly released: Promise<void>;
  /** Null until the node begins to close or fails. */
  closedBecause(): string | null;
  setLogger(logger: NodeLogger): void;
  close(): Promise<void>;
}

interface Entry {
  readonly options: ReadonlyMap<string, string>;
  readonly node: Promise<RunningNode>;
  /** Resolves when the entry has been deleted. */
  readonly deleted: Promise<unknown>;
}

/**
 * The table is global, because `bun --hot` and Next.js evaluate this module more than once. Change the number when
 * `Entry` or `RunningNode` changes.
 */
const TABLE = Symbol.for("gyre.running-nodes.2");
const host = globalThis as { [TABLE]?: Map<string, Entry> };

/**
 * Returns the node that is running in the directory, or else starts one. Waits for a node that is closing.
 * @throws Error if the running node has other options, and whatever `start` throws.
 */
export async function findOrStart(
  directory: string,
  options: NodeOptions,
  start: () => Promise<RunningNode>,
): Promise<RunningNode> {
  host[TABLE] ??= new Map();
  const entries = host[TABLE];
  const path = followLinks(resolve(directory));
  const wanted = comparable(options);
  for (let entry = entries.get(path); entry !== undefined; entry = entries.get(path)) {
    const node = await entry.node.catch(() => null);
    if (node !== null && node.closedBecause() === null) {
      checkSameOptions(directory, entry.options, wanted);
      if (options.logger) node.setLogger(options.logger);
      return node;
    }
    await entry.deleted;
  }
  const node = start();
  const remove = () => entries.delete(path);
  const deleted = node.then(({ released }) => released).then(remove, remove);
  entries.set(path, { options: wanted, node, deleted });
  return await node;
}

/** The options as JSON text. A directory has many spellings, and every reload creates a new logger object. */
function comparable({ data: _data, logger: _logger, ...options }: NodeOptions): Entry["options"] {
  return new Map(Object.entries(options).map(([name, value]) => [name, JSON.stringify(value)]));
}

function checkSameOptions(
  directory: string,
  running: Entry["options"],
  wanted: Entry["options"],
): void {
  const names = new Set([...running.keys(), ...wanted.keys()]);
  const changed = [...names].filter((name) => running.get(name) !== wanted.get(name));
  if (changed.length === 0) return;
  throw new Error(
    `Cannot open data directory ${resolve(directory)}: a node of this process is using it with other options (${changed.join(", ")}). ` +
      "To change them, restart the process or close() that node first. A second node needs its own directory.",
  );
}

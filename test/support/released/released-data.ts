/**
 * The fixture of a release: data directories that its program wrote, and its responses to reads of them. scenarios.ts says how
 * each was made. The field names of these types are stored in the fixtures.
 */
import { createHash } from "node:crypto";
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { brotliCompressSync, brotliDecompressSync, constants } from "node:zlib";

/** Longer bodies are stored as their SHA-256. */
const BODY_BYTES_MAX = 200;
/** What a client sees of a value besides its bytes. */
const HEADERS = [
  ...["content-type", "etag", "cache-control", "gyre-metadata", "gyre-expires"],
  ...["gyre-siblings", "gyre-deleted-siblings", "gyre-revision"],
];

export interface ReleasedData {
  readonly madeAtMs: number;
  readonly nodes: Readonly<Record<"sole" | "member" | "restored", ReleasedNode>>;
  /** Since format 4. */
  readonly cluster?: ReleasedCluster | undefined;
  /** Since format 7. Its `answers` are those of the release after a restart. */
  readonly unfinished?: ReleasedNode | undefined;
  /** Since format 7. */
  readonly machine?: ReleasedMachine | undefined;
}

/** The summary of each response, by the path that was requested. */
export type Responses = Readonly<Record<string, object>>;

export interface ReleasedNode {
  /** The cluster secret, in hex. */
  readonly secret: string;
  /** Contents in base64, by path within the data directory. */
  readonly files: Readonly<Record<string, string>>;
  /** The size of the file `reserve`. Its contents are random and never read, so they are not stored. */
  readonly reserveBytes?: number | undefined;
  readonly answers: Responses;
  /** What `gyre verify` counted. */
  readonly figures: Readonly<Record<string, number>>;
  readonly adminToken?: string | undefined;
  readonly access?: readonly AccessCheck[];
  /** Of a node that is started together with its peers. */
  readonly place?: { readonly region: string; readonly zone: string; readonly peerUrl: string };
}

/** The directory of `--cores 2`, with a backup in `backups/`. */
export interface ReleasedMachine extends ReleasedNode {
  readonly label: string;
  /** By stripe. */
  readonly members: readonly {
    readonly peerUrl: string;
    readonly figures: ReleasedNode["figures"];
  }[];
}

export interface ReleasedCluster {
  readonly nodes: readonly ReleasedNode[];
  readonly responses: Responses;
  readonly adminToken: string;
  readonly access: readonly AccessCheck[];
}

/** A GET of `path` with this access token, or with none if it is empty, gets `status`. */
export interface AccessCheck {
  readonly name: string;
  readonly token: string;
  readonly path: string;
  readonly status: number;
}

function fileOf(commit: string): string {
  return join(import.meta.dirname, "../../fixtures/released", `${commit}.json.br`);
}

export function readReleasedData(commit: string): ReleasedData {
  return JSON.parse(brotliDecompressSync(readFileSync(fileOf(commit))).toString()) as ReleasedData;
}

/** Returns the size of the file in bytes. */
export function writeReleasedData(commit: string, data: ReleasedData): number {
  const text = Buffer.from(`${JSON.stringify(data)}\n`);
  // A WAL repeats the same pages many times, so the largest window pays off.
  const params = {
    [constants.BROTLI_PARAM_LGWIN]: 24,
    [constants.BROTLI_PARAM_SIZE_HINT]: text.length,
    [constants.BROTLI_PARAM_QUALITY]: 9,
  };
  const packed = brotliCompressSync(text, { params });
  writeFileSync(fileOf(commit), packed);
  return packed.length;
}

export function filesOf(directory: string): Pick<ReleasedNode, "files" | "reserveBytes"> {
  const paths = readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name !== "lock" && entry.name !== "reserve")
    .map((entry) => join(entry.parentPath, entry.name));
  const files = Object.fromEntries(
    paths
      .toSorted()
      .map((path) => [path.slice(directory.length + 1), readFileSync(path, "base64")]),
  );
  const reserve = join(directory, "reserve");
  return { files, reserveBytes: existsSync(reserve) ? statSync(reserve).size : undefined };
}

export function unpack(node: ReleasedNode, directory: string): void {
  for (const [path, content] of Object.entries(node.files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), Buffer.from(content, "base64"));
  }
  if (node.reserveBytes === undefined) return;
  writeFileSync(join(directory, "reserve"), "");
  truncateSync(join(directory, "reserve"), node.reserveBytes);
}

/** Sends a GET to one node. */
export type Get = (path: string) => Promise<Response>;

/** Requests `path` and returns the parts of the response that must be the same after an upgrade. */
export async function summarize(get: Get, path: string): Promise<Fields> {
  const response = await get(path);
  const body = Buffer.from(await response.arrayBuffer());
  if (path.startsWith("/v1/kv/")) {
    const headers = HEADERS.map((name) => [name, response.headers.get(name)] as const);
    const present = Object.fromEntries(headers.filter(([, value]) => value !== null));
    return { status: response.status, ...present, ...summarizeValue(response.status, body) };
  }
  const fields = JSON.parse(body.toString()) as Fields;
  if (path.startsWith("/v1/cluster/explain/")) return await localRow(get, fields);
  if (path === "/v1/cluster") {
    const self = fields.nodes?.find(({ id }) => id === fields.self);
    const { restoredRows, quarantinedRows } = fields.reaping ?? {};
    return { clusterId: fields.clusterId, hints: self?.hints, restoredRows, quarantinedRows };
  }
  if (path === "/v1/tokens") return { tokens: fields.tokens };
  // Metadata is left out of lists: the gets compare it as text, which keeps its numbers exact.
  const keys = fields.keys?.map(({ name, size, expiration }) => ({ name, size, expiration }));
  return keys === undefined ? fields : { keys, complete: fields.complete };
}

/** The fields of responses that are read or compared. */
interface Fields {
  readonly status?: number | undefined;
  readonly self?: string | undefined;
  readonly clusterId?: string | null | undefined;
  readonly nodes?: readonly { readonly id: string; readonly hints: unknown }[];
  readonly reaping?: { readonly restoredRows: number; readonly quarantinedRows: number };
  readonly restoredRows?: number | undefined;
  readonly quarantinedRows?: number | undefined;
  readonly owners?: readonly { readonly id: string; readonly siblings: unknown }[];
  readonly own?: unknown;
  readonly hints?: unknown;
  readonly tokens?: unknown;
  readonly siblings?: readonly { readonly value?: string }[];
  readonly keys?: readonly ListedKey[];
  readonly complete?: boolean | undefined;
}

interface ListedKey {
  readonly name: string;
  readonly size: number;
  readonly expiration?: number | undefined;
}

function summarizeValue(status: number, body: Buffer): Readonly<Record<string, unknown>> {
  if (status === 404) return {};
  if (status === 300) {
    const { siblings = [] } = JSON.parse(body.toString()) as Fields;
    return {
      siblings: siblings.map((each) => {
        const value = Buffer.from(each.value ?? "", "base64");
        return value.length > BODY_BYTES_MAX ? { ...each, value: digestOf(value) } : each;
      }),
    };
  }
  return body.length > BODY_BYTES_MAX ? digestOf(body) : { body: body.toString("base64") };
}

function digestOf(bytes: Buffer) {
  return { bytes: bytes.length, sha256: createHash("sha256").update(bytes).digest("hex") };
}

/** What this node itself stores for a key, including the tombstones and dots that a get does not show. */
async function localRow(get: Get, { owners = [], hints }: Fields): Promise<Fields> {
  const { self } = (await (await get("/v1/cluster")).json()) as Fields;
  return {
    own: owners.find(({ id }) => id === self)?.siblings ?? null,
    hints: (hints as readonly { readonly at: string }[]).filter(({ at }) => at === self),
  };
}

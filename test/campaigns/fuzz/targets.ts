import type { Target } from "./target.ts";

/** Loaded on demand, so that a bug can be planted first. */
export const TARGETS = {
  msgpack: async () => (await import("./targets/msgpack.ts")).msgpack,
  "peer-request": async () => (await import("./targets/peer-heads.ts")).peerRequest,
  "peer-response": async () => (await import("./targets/peer-heads.ts")).peerResponse,
  "peer-frames": async () => (await import("./targets/peer-frames.ts")).peerFrames,
  gossip: async () => (await import("./targets/gossip.ts")).gossip,
  "fast-path": async () => (await import("./targets/fast-path.ts")).fastPath,
  "batch-json": async () => (await import("./targets/batch.ts")).batchJson,
  "batch-msgpack": async () => (await import("./targets/batch.ts")).batchMsgpack,
  "transaction-json": async () => (await import("./targets/transaction.ts")).transactionJson,
  "transaction-msgpack": async () => (await import("./targets/transaction.ts")).transactionMsgpack,
  "watch-id": async () => (await import("./targets/watch.ts")).watchId,
  "watch-events": async () => (await import("./targets/watch.ts")).watchEvents,
  "cloudflare-rest": async () => (await import("./targets/cloudflare-requests.ts")).cloudflareRest,
  "cloudflare-binding": async () =>
    (await import("./targets/cloudflare-requests.ts")).cloudflareBinding,
  multipart: async () => (await import("./targets/cloudflare-bodies.ts")).multipart,
  "bulk-pairs": async () => (await import("./targets/cloudflare-bodies.ts")).bulkPairs,
  "bulk-keys": async () => (await import("./targets/cloudflare-bodies.ts")).bulkKeys,
  "long-text": async () => (await import("./targets/cloudflare-bodies.ts")).longText,
  "json-check": async () => (await import("./targets/cloudflare-bodies.ts")).jsonCheck,
  csv: async () => (await import("./targets/import-files.ts")).csv,
  "json-map": async () => (await import("./targets/import-files.ts")).jsonMap,
  "json-items": async () => (await import("./targets/import-files.ts")).jsonItems,
  "deno-key": async () => (await import("./targets/deno-kv.ts")).denoKey,
  "deno-value": async () => (await import("./targets/deno-kv.ts")).denoValue,
  "sqlite-pages": async () => (await import("./targets/sqlite-pages.ts")).sqlitePages,
} satisfies Record<string, () => Promise<Target>>;

export type TargetName = keyof typeof TARGETS;

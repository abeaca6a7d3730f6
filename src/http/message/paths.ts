/** Prefixes of raw paths. What follows them is a namespace, a namespace and a key, or a token id. */
export const KV_PREFIX = "/v1/kv/";
export const KEYS_PREFIX = "/v1/keys/";
export const WATCH_PREFIX = "/v1/watch/";
export const BATCH_PREFIX = "/v1/batch/";
export const NAMESPACES_PREFIX = "/v1/namespaces/";
export const TOKENS_PREFIX = "/v1/tokens/";
export const EXPLAIN_PREFIX = "/v1/cluster/explain/";

/** Prefixes of raw paths. What follows them is a namespace, a namespace and a key, or a token id. */
export const KV_PREFIX = "/v1/kv/";
export const KEYS_PREFIX = "/v1/keys/";
export const WATCH_PREFIX = "/v1/watch/";
export const BATCH_PREFIX = "/v1/batch/";
export const TRANSACTION_PREFIX = "/v1/transaction/";
export const NAMESPACES_PREFIX = "/v1/namespaces/";
export const TOKENS_PREFIX = "/v1/tokens/";
export const EXPLAIN_PREFIX = "/v1/cluster/explain/";

/** Cloudflare's REST API, and the part of it that Gyre serves. Any account id is accepted. */
export const CLOUDFLARE_PREFIX = "/client/v4/";
export const CLOUDFLARE_NAMESPACES = `${CLOUDFLARE_PREFIX}accounts/{account}/storage/kv/namespaces`;
/** Marks a request of workerd's KV binding, whose path is a key. Its value is the namespace. */
export const BINDING_HEADER = "gyre-binding";

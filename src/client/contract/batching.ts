/**
 * An option of `createClient` for Gyre's own tests, whose `fetch` would otherwise rule out every batch that was not
 * asked for. It is not part of the public interface.
 */
export const BATCHING: unique symbol = Symbol.for("gyre.batching");

/** `backlog` treats a given `fetch` like the runtime's own. `waiting` also batches calls that could wait in time. */
export type Batching = "backlog" | "waiting";

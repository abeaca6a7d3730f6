/** Flags that V8 reads before the program starts. See docs/development/profiling.md#v8s-settings. */
export const NODE_FLAGS: readonly string[] = [
  // Requests live for a few ms, so a larger young generation is collected less often and promotes less. Beyond this
  // size it only costs memory.
  "--min-semi-space-size=16",
  "--max-semi-space-size=16",
  // By default four V8 threads mark and compile, taking cores from this node's requests and from its neighbours.
  "--v8-pool-size=1",
];

/** Lets the requests that free a lock pass the client's queues, because others wait for them. */

/** Urgent requests are outside the bound on connections. So of a burst of releases, the others queue like any call. */
export const URGENT_MAX = 32;

/** Over all locks of the process. */
let running = 0;

/** Calls `free` with the options to add to its requests, which it must make one at a time. */
export async function urgently<T>(
  free: (options: { readonly urgent?: true }) => Promise<T>,
): Promise<T> {
  if (running >= URGENT_MAX) return await free({});
  running++;
  try {
    return await free({ urgent: true });
  } finally {
    running--;
  }
}

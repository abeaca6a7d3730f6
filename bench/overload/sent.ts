/** Decides whether the generator really sent a load. If not, the load's figures would describe the generator. */

export type Effort =
  /** Requests fell due at fixed times. The generator dropped those that it could not send in time. */
  | { readonly loop: "open"; readonly due: number; readonly unsent: number }
  /** Clients waited for their responses, so nothing was dropped. `busyShare` is the generator's use of one core. */
  | { readonly loop: "closed"; readonly busyShare: number };

const SENT_PERCENT_MIN = 99;
/** From here on, the clients of a closed loop wait for the generator instead of the store. */
const BUSY_SHARE_MAX = 0.95;

/** Why the load does not count, or null if it was sent. */
export function shortfallOf(effort: Effort): string | null {
  if (effort.loop === "closed")
    return effort.busyShare < BUSY_SHARE_MAX ? null : "the generator's core was full";
  const { due, unsent } = effort;
  const percent = due === 0 ? 0 : Math.floor((100 * (due - unsent)) / due);
  return percent >= SENT_PERCENT_MIN ? null : `only ${percent} % of the requests went out`;
}

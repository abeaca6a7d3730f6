/** Handles requests from the reapers of other nodes. */
import type { MessageHandlers } from "../../cluster/peers/wire/peer-channel.ts";
import type { ReapResponse } from "../../core/records/reap.ts";
import { within } from "../../env/worker.ts";
import { admission, checkedLayout, type Guard } from "../messages/declaration.ts";
import { notReady } from "../messages/refusals.ts";
import { shardsOf } from "./horizon-exchange.ts";
import type { Reaping, Removals } from "./reap-acts.ts";
import { judge } from "./reap-judge.ts";
import { HORIZONS, REAP_ASK, REAP_DO } from "./reap-messages.ts";

/** A message waits for its turn for at most this share of its timeout. */
export const WAIT_SHARE = 0.5;

export function reapHandlers(reaping: Reaping, removals: Removals, guard: Guard): MessageHandlers {
  const { r, horizons } = reaping;
  const { clock } = r.env;
  return [
    guard.serve(REAP_ASK, async ({ items, lag }, context) => {
      const { layout, isVoid } = admission(r, context);
      const latestMs = clock.monotonicMs() + WAIT_SHARE * context.timeoutMs;
      r.scheduler.noteBehind(lag);
      await r.store.readAhead.rows(items, "read", ({ key }) => key);
      let responses: ReapResponse[] | undefined;
      const respond = (): ReapResponse[] => {
        if (isVoid()) throw notReady("the message has expired, or the layout has changed");
        responses ??= items.map((item) => judge(reaping, layout, item));
        return responses;
      };
      const inTurn = r.scheduler.run("reaper", respond, "fixed");
      await within(clock, latestMs - clock.monotonicMs(), inTurn);
      return r.scheduler.timed("reaper", respond);
    }),
    guard.serve(REAP_DO, ({ items, actors, lag }, context) => {
      r.scheduler.noteBehind(lag);
      const latestMs = clock.monotonicMs() + WAIT_SHARE * context.timeoutMs;
      return removals.apply({ items, actors, ...admission(r, context) }, latestMs);
    }),
    guard.serve(HORIZONS, ({ layoutVersion, horizons: received }) => {
      horizons.raise(shardsOf(checkedLayout(r), received));
      const own = received.map((h) => ({ ...h, stamp: horizons.of(h.policy, h.partition) }));
      return { layoutVersion, horizons: own };
    }),
  ];
}

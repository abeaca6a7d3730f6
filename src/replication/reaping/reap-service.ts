/** Handles requests from the reapers of other nodes. */
import type { MessageHandlers } from "../../cluster/peers/wire/peer-channel.ts";
import { checkedLayout, type Guard } from "../messages/declaration.ts";
import { shardsOf } from "./horizon-exchange.ts";
import { type Reaping, reapHere } from "./reap-acts.ts";
import { judge } from "./reap-judge.ts";
import { HORIZONS, REAP_ASK, REAP_DO } from "./reap-messages.ts";

export function reapHandlers(reaping: Reaping, guard: Guard): MessageHandlers {
  const { r, horizons } = reaping;
  return [
    guard.serve(REAP_ASK, ({ items }) =>
      r.scheduler.timed("reaper", () =>
        items.map((item) => judge(reaping, checkedLayout(r), item)),
      ),
    ),
    guard.serve(REAP_DO, ({ items, actors }) => {
      const reap = () => reapHere(reaping, checkedLayout(r), items, actors);
      const { done, sequences } = r.scheduler.timed("reaper", reap);
      if (sequences.every((sequence) => r.store.isDurable(sequence))) return done;
      return r.store.whenAllDurable(sequences).then(() => done);
    }),
    guard.serve(HORIZONS, ({ layoutVersion, horizons: received }) => {
      horizons.raise(shardsOf(checkedLayout(r), received));
      const own = received.map((h) => ({ ...h, stamp: horizons.of(h.policy, h.partition) }));
      return { layoutVersion, horizons: own };
    }),
  ];
}

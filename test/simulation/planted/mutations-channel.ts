/** Bugs to plant where the members of a machine must behave like one node. */
import type { Mutation } from "./mutation.ts";

export const CHANNEL_MUTATIONS: readonly Mutation[] = [
  {
    name: "channel: a put that stays with its connection goes to the nearest owner",
    checker: "home-member",
    seed: 20,
    profile: "channel",
    file: "src/replication/routing/home-member.ts",
    find: "if (localChannel === undefined) return null;",
    replace: "return null;",
  },
  {
    name: "channel: a member stands in for owners that are all on its machine",
    checker: "no-fallback",
    seed: 4,
    profile: "channel",
    file: "src/replication/routing/plan.ts",
    find: "if (!layout.hasSharedMachines) return false;",
    replace: "return false;",
  },
  {
    name: "channel: a passed write without a response is run again",
    checker: "counter-totals",
    seed: 29,
    profile: "channel",
    file: "src/http/machine/relay-requests.ts",
    find: "else if (sent && !isRead(req)) resolve(this.#unknownOutcome(req));",
    replace: "",
  },
  {
    name: "channel: a passed operation of a batch without a response is run again",
    checker: "honest-responses",
    seed: 54,
    profile: "channel",
    file: "src/service/machine/machine-operations.ts",
    find: "then.unknown !== undefined && (error as ChannelError).sent",
    replace: "false",
  },
  {
    name: "channel: a call that its connection has lost counts as not sent",
    checker: "linearizable",
    seed: 71,
    profile: "channel",
    file: "src/machine/channel/link.ts",
    find: "writes < this.#writes",
    replace: "false",
  },
];

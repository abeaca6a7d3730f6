/** The part of the world that the local channels need. */
import type { Hasher } from "../../../src/core/base/hasher.ts";
import type { Clock } from "../../../src/env/clock.ts";
import type { Ledger } from "../ledger.ts";
import type { SimOptions } from "../options.ts";
import type { Overload } from "../overload.ts";
import type { SimNetwork } from "../sim-network.ts";
import type { SimNode } from "../sim-node.ts";
import type { Trace } from "../trace.ts";

export interface World {
  readonly options: SimOptions;
  readonly clock: Clock;
  readonly nowMs: number;
  readonly hasher: Hasher;
  readonly trace: Trace;
  readonly nodes: readonly SimNode[];
  readonly network: SimNetwork;
  readonly ledger: Ledger;
  readonly overload: Overload;
  node(index: number): SimNode;
  count(event: string): void;
  violate(checker: string, text: string): void;
}

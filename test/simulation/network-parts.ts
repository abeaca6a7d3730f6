/** What the simulated network needs from its world, and the points at which the checkers watch it. */
import type { PeerRequest, PeerResponse } from "../../src/env/transport.ts";
import type { VirtualClock } from "../support/virtual-clock.ts";
import type { NetworkOptions } from "./options.ts";
import type { SeededRandom } from "./seeded-random.ts";
import type { SimProcess } from "./sim-process.ts";
import type { Trace } from "./trace.ts";

export interface Exchange {
  readonly request: PeerRequest;
  readonly response: PeerResponse;
}

export interface NetworkParts {
  readonly clock: VirtualClock;
  readonly random: SeededRandom;
  readonly options: NetworkOptions;
  /** Whether its transport can upgrade a connection. */
  readonly hasStreams: boolean;
  readonly trace: Trace;
  /** The living process behind a node's address; undefined when it is down. */
  readonly processAt: (index: number) => SimProcess | undefined;
  readonly regionOf: (index: number) => number;
  /** Whether no message between the two is ever lost. By default any may be. */
  readonly isLoopback?: (from: number, to: number) => boolean;
  readonly count: (event: string) => void;
  /** Called before a node handles a request of this age. The returned function receives the response. */
  readonly onTake: (
    node: number,
    request: PeerRequest,
    ageMs: number,
  ) => (response: PeerResponse) => void;
  /** Called when a process sends a request, whether or not it arrives. */
  readonly onRequest: (from: SimProcess, to: number, request: PeerRequest) => void;
  /** Called when a response reaches the requester in time. */
  readonly onReceived: (by: SimProcess, from: number, exchange: Exchange) => void;
  /** Called when a request fails without a response. */
  readonly onUnanswered: (by: SimProcess, from: number) => void;
  /** Called when a node sends a response. */
  readonly onResponse: (
    from: number,
    to: number,
    request: PeerRequest,
    response: PeerResponse,
  ) => void;
}

/**
 * The calls between a supervisor and each of its members. They use the protocol of the local channel, on a channel of
 * two that is theirs alone. Bodies are MessagePack, and are trusted as all of that channel's are.
 */
import { decode, encode } from "@msgpack/msgpack";
import type { Metric } from "../../core/base/metrics.ts";
import type { JsonData } from "../../core/encoding/json-data.ts";
import { ENDS, type LocalChannel } from "../../env/local-channel.ts";
import type { MadeBackup, Readiness } from "../../http/message/deps.ts";
import type { Manifest } from "../../storage/directory/manifest.ts";

/** A process that has not run for this long is not ready. Machine and disk stalls are shorter. */
export const SILENCE_MAX_MS = 15_000;
/** A member without progress for this long is killed. Kubernetes waits about as long for a single node. */
export const HUNG_MS = 60_000;

export interface MemberHealth extends Readiness {
  /** The cluster expects nothing of it: neither it nor a predecessor with its stripe is in the layout. */
  readonly isSpare: boolean;
  /** The stripes of the machine that the layout has for this member, whichever label it runs with. */
  readonly stripesInLayout?: readonly number[];
}

export type MemberStanding = Omit<MemberHealth, keyof Readiness>;

export interface PlainResponse {
  readonly status: number;
  readonly headers: [string, string][];
  readonly text: string;
}

/** A failure that the operator should read. */
export type Failure = { readonly failure: string };

/** MessagePack keeps at least what JSON does. */
type Calls = JsonData<{
  health: [request: null, response: MemberHealth];
  metrics: [request: null, response: readonly Metric[]];
  /** A scrape of `--health-listen`. Only a member can check its access token. */
  scrape: [request: { readonly authorization: string | null }, response: PlainResponse];
  backup: [request: { readonly target: string }, response: Manifest | Failure];

  machineHealth: [request: null, response: Readiness];
  machineMetrics: [request: null, response: readonly Metric[]];
  machineBackup: [request: null, response: MadeBackup | Failure | "busy"];
}>;

const KINDS: Readonly<Record<keyof Calls, number>> = {
  health: 16,
  metrics: 17,
  scrape: 18,
  backup: 19,
  machineHealth: 20,
  machineMetrics: 21,
  machineBackup: 22,
};

/**
 * Calls the other end, and waits for as long as its process runs.
 * @throws ChannelError if it is not connected or exits, or is a supervisor that is silent for HUNG_MS. The message
 * names an end of this channel, not a member, and is not for operators.
 */
export async function ask<Name extends keyof Calls>(
  channel: LocalChannel,
  name: Name,
  request: Calls[Name][0],
): Promise<Calls[Name][1]> {
  // A silent member may be at work. If it is not, the supervisor kills it.
  const isToMember = channel.index === ENDS.supervisor;
  const options = { silenceMs: isToMember ? Number.POSITIVE_INFINITY : HUNG_MS };
  const bytes = await channel.call(1 - channel.index, KINDS[name], encode(request), 0, options);
  return decode(bytes) as Calls[Name][1];
}

export function serve<Name extends keyof Calls>(
  channel: LocalChannel,
  name: Name,
  handler: (request: Calls[Name][0]) => Calls[Name][1] | Promise<Calls[Name][1]>,
): void {
  channel.handle(KINDS[name], async (bytes) =>
    encode(await handler(decode(bytes) as Calls[Name][0]), { ignoreUndefined: true }),
  );
}

export function failureOf(error: unknown): Failure {
  return { failure: error instanceof Error ? error.message : String(error) };
}

/** Callers share the run that is under way, so that calls to a process that hangs do not pile up. */
export function oneAtATime<T>(run: () => Promise<T>): () => Promise<T> {
  let running: Promise<T> | null = null;
  return () => {
    running ??= run().finally(() => {
      running = null;
    });
    return running;
  };
}

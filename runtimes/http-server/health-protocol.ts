/** What listen-health.ts and its thread, health-script.ts, share: memory and messages. */
import type { BlockingCalls } from "../system/blocking-calls.ts";

export const PHASES = ["serving", "opening", "checking", "repairing"] as const;
export type Phase = (typeof PHASES)[number];

export interface HealthThreadData {
  readonly host: string;
  readonly port: number;
  /** A 32-bit counter that changes whenever the node makes progress, then an index into `PHASES`. */
  readonly signsOfLife: SharedArrayBuffer;
  readonly calls: BlockingCalls;
  readonly silenceMaxMs: number;
  readonly readyMaxMs: number;
  readonly metricsMaxMs: number;
}
/** The thread first sends its URL or its failure to listen, then questions. */
export type HealthMessage =
  { readonly url: string } | { readonly failure: string } | HealthQuestion;
export interface HealthQuestion {
  readonly question: number;
  readonly path: string;
  /** The Authorization header, because /metrics may require an access token. */
  readonly authorization?: string | undefined;
}
export interface HealthResponse {
  readonly question: number;
  readonly status: number;
  readonly contentType: string;
  /** The WWW-Authenticate header. */
  readonly challenge: string | null;
  readonly text: string;
}

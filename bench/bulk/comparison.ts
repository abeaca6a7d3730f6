/** What a row of `npm run bench -- bulk` gets, and what it reports. */
import type { Server } from "../servers.ts";

export interface Bench {
  /** Three running nodes with no data. */
  readonly servers: readonly Server[];
  /** A further node of the cluster, not yet started. The row stops it. */
  readonly member: (index: number) => Server;
  /** For temporary files. */
  readonly directory: string;
  readonly seconds: number;
  readonly rounds: number;
  /** In seconds. */
  readonly warmup: number;
  readonly keys: number;
}

export interface Comparison {
  readonly title: string;
  /** The two figures of the ratio. */
  readonly measured: string;
  readonly ratio: number;
  readonly goal: string;
  /** Requests and batch items, on both sides. */
  readonly failed: number;
}

export const whole = (figure: number): string => Math.round(figure).toLocaleString("en");

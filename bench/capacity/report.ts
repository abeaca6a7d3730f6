/** The table of results, and the limits that they must keep. */
import type { LoopStall } from "../servers.ts";

const PEAK_MIB_MAX = 600;
const STALL_MS_MAX = 1_000;
/** Of the processor time for a row, from the smaller size to the larger. */
const GROWTH_MAX = 2;
/** The share of its rate that a rebuild keeps between distant regions. */
const FAR_SHARE_MIN = 0.5;

export interface Figures {
  readonly rows: number;
  readonly seconds: number;
  readonly cpuMs: number;
  readonly writtenBytes: number;
  readonly sentBytes: number;
  /** All databases and their logs, at the end. */
  readonly diskBytes: number;
  readonly peakMiB: number;
  readonly stall: LoopStall | undefined;
  /** Log events. */
  readonly warnings: readonly string[];
  readonly notes: readonly string[];
}

export interface Result extends Figures {
  readonly phase: string;
  readonly keys: number;
}

const whole = (figure: number): string =>
  Number.isFinite(figure) ? Math.round(figure).toLocaleString("en-US") : "-";
const rateOf = ({ rows, seconds }: Figures): number => rows / seconds;
const cpuUsOf = ({ rows, cpuMs }: Figures): number => (1000 * cpuMs) / rows;
const isSuspected = ({ warnings }: Figures): boolean => warnings.includes("member-suspected");

const COLUMNS: Readonly<Record<string, (result: Result) => string>> = {
  keys: ({ keys }) => whole(keys),
  phase: ({ phase }) => phase,
  rows: ({ rows }) => whole(rows),
  seconds: ({ seconds }) => seconds.toFixed(1),
  "rows/s": (result) => whole(rateOf(result)),
  "CPU µs/row": (result) => whole(cpuUsOf(result)),
  "written B/row": ({ writtenBytes, rows }) => whole(writtenBytes / rows),
  "sent B/row": ({ sentBytes, rows }) => whole(sentBytes / rows),
  "disk B/key, all copies": ({ diskBytes, keys }) => whole(diskBytes / keys),
  "peak MiB": ({ peakMiB }) => whole(peakMiB),
  "stall ms": ({ stall }) => whole(stall?.tookMs ?? 0),
  suspected: (result) => (isSuspected(result) ? "yes" : "no"),
  notes: ({ notes, warnings }) => {
    const counts = [...Map.groupBy(warnings, String)].map(
      ([event, all]) => `${all.length} ${event}`,
    );
    return [...notes, ...counts].join(", ");
  },
};

export const TITLES: readonly string[] = Object.keys(COLUMNS);

export function cellsOf(result: Result): string[] {
  return Object.values(COLUMNS).map((cell) => cell(result));
}

/** Describes each limit that the result breaks, alone or compared with the earlier ones. */
export function brokenLimits(result: Result, earlier: readonly Result[]): string[] {
  const { phase, keys, peakMiB, stall } = result;
  const broken: string[] = [];
  if (peakMiB > PEAK_MIB_MAX) broken.push(`a node took ${peakMiB} MiB, more than ${PEAK_MIB_MAX}`);
  if (isSuspected(result)) broken.push("a running node was suspected");
  if (stall !== undefined && stall.tookMs >= STALL_MS_MAX) {
    const spent = `${whole(stall.ranMs)} running, ${whole(stall.waitedMs)} waiting for a core`;
    broken.push(`a node stalled for ${whole(stall.tookMs)} ms (${spent})`);
  }
  const smaller = earlier.find((other) => other.phase === phase && other.keys < keys);
  const growth =
    smaller === undefined || result.rows === 0 ? 1 : cpuUsOf(result) / cpuUsOf(smaller);
  if (growth > GROWTH_MAX)
    broken.push(
      `a row took ${growth.toFixed(2)} times the processor time, more than ${GROWTH_MAX}`,
    );
  const near = earlier.find((other) => other.phase === "rebuild" && other.keys === keys);
  const share = phase === "far" && near !== undefined ? rateOf(result) / rateOf(near) : 1;
  if (share < FAR_SHARE_MIN)
    broken.push(`the rebuild kept ${share.toFixed(2)} of its rate, less than ${FAR_SHARE_MIN}`);
  return broken.map((text) => `${phase} with ${whole(keys)} keys: ${text}`);
}

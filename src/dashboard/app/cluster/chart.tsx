/** A line chart over time. Its legend shows the newest values, or those under the pointer. */
import { useState } from "preact/hooks";
import { duration, rounded } from "../model/format.ts";
import { POLL_MS } from "../model/limits.ts";

/** Samples that are further apart are not connected. */
export const GAP_MS = 10 * POLL_MS;
/** The time axis grows in steps of this. */
const SPAN_STEP_MS = 60_000;

interface Line {
  readonly name: string;
  readonly colour: string;
  /** One for each time. */
  readonly values: readonly (number | undefined)[];
}

interface Props {
  readonly title: string;
  readonly unit: string;
  readonly timesMs: readonly number[];
  readonly lines: readonly Line[];
}

function axisTop(lines: readonly Line[]): number {
  const highest = lines
    .flatMap(({ values }) => values)
    .reduce<number>((max, value = 0) => Math.max(max, value), 1);
  const power = 10 ** Math.floor(Math.log10(highest));
  return power * ([1, 2, 3, 4, 6, 8].find((step) => step * power >= highest) ?? 10);
}

export function Chart({ title, unit, timesMs, lines }: Props) {
  const [pointer, setPointer] = useState<number | null>(null);
  const endMs = timesMs.at(-1) ?? 0;
  const spanMs = SPAN_STEP_MS * Math.max(1, Math.ceil((endMs - (timesMs[0] ?? 0)) / SPAN_STEP_MS));
  const top = axisTop(lines);
  const xs = timesMs.map((atMs) => 100 - (100 * (endMs - atMs)) / spanMs);
  const shown = Math.max(
    0,
    xs.findLastIndex((x) => x <= (pointer ?? 100)),
  );
  const pathOf = ({ values }: Line) =>
    values
      .map((value, index) => {
        if (value === undefined) return "";
        const isJoined =
          values[index - 1] !== undefined &&
          (timesMs[index] ?? 0) - (timesMs[index - 1] ?? 0) <= GAP_MS;
        const point = `${xs[index]},${100 - (100 * value) / top}`;
        return isJoined ? `L${point}` : `M${point}h0`;
      })
      .join("");
  const point = (event: PointerEvent): void => {
    const { left, width } = (event.currentTarget as Element).getBoundingClientRect();
    setPointer((100 * (event.clientX - left)) / width);
  };
  return (
    <figure class="card chart" aria-label={title}>
      <h3>
        {title} <span class="soft">{unit}</span>
      </h3>
      <div class="axis y">
        {[top, top / 2, 0].map((tick) => (
          <span key={tick}>{rounded(tick)}</span>
        ))}
      </div>
      <svg
        viewBox="0 0 100 100"
        preserveAspectRatio="none"
        aria-hidden="true"
        onPointerMove={point}
        onPointerLeave={() => setPointer(null)}
      >
        <path
          class="grid"
          d={`M0,0H100M0,50H100M0,100H100${pointer === null ? "" : `M${xs[shown] ?? 0},0V100`}`}
        />
        {lines.map((line) => (
          <path key={line.name} d={pathOf(line)} style={{ stroke: line.colour }} />
        ))}
      </svg>
      <div class="axis x">
        <span>{duration(spanMs / 1000)} earlier</span>
        <span>{endMs > 0 && new Date(timesMs[shown] ?? endMs).toLocaleTimeString()}</span>
      </div>
      <figcaption>
        {lines.map((line) => (
          <Legend key={line.name} line={line} value={line.values[shown]} />
        ))}
      </figcaption>
    </figure>
  );
}

function Legend({ line, value }: { readonly line: Line; readonly value: number | undefined }) {
  return (
    <span>
      <span class="swatch" style={{ background: line.colour }} />
      {line.name} <b>{value === undefined ? "–" : rounded(value)}</b>
    </span>
  );
}

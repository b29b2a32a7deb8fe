/**
 * A time series chart whose legend shows the values under the pointer. The history table shows the same data
 * as text.
 */
import { useSignal } from "@preact/signals";
import { count, dayAndClock, shortClock, shortDay } from "../../model/format.ts";
import {
  barsPath,
  dotsPath,
  durationScaleEnd,
  linePath,
  roundDuration,
  scaleEnd,
  timeLabels,
} from "../../model/plot.ts";

export interface Series {
  readonly label: string;
  /** A color name from colours.css. */
  readonly colour: string;
  readonly values: readonly (number | null)[];
  /** The formatted value for the entire time range. */
  readonly total: string;
}

export interface PlotProps {
  readonly title: string;
  /** A link to the list of tasks that the chart counts. */
  readonly list?: string;
  /** The start of each time step, in Unix seconds. */
  readonly times: readonly number[];
  readonly series: readonly Series[];
  /** Use `stacked` for counts drawn as stacked bars, and `lines` for durations in milliseconds. */
  readonly shape: "stacked" | "lines";
  /** Formats a value for the legend. */
  readonly words?: (value: number) => string;
}

/**
 * Returns each series' baseline for stacking, which is the sum of the series before it. An extra, final entry
 * holds the totals.
 */
function sumsOf(series: readonly Series[], length: number): readonly (readonly number[])[] {
  const sums = [new Array<number>(length).fill(0)];
  for (const { values } of series) sums.push((sums.at(-1) ?? []).map((sum, at) => sum + (values[at] ?? 0)));
  return sums;
}

function Shapes({ series, shape, end, sums }: PlotProps & ReturnType<typeof computeScale>) {
  return series.map(({ label, colour, values }, nth) => {
    const colourValue = `var(--${colour})`;
    if (shape === "lines")
      return (
        <g key={label} style={{ stroke: colourValue }}>
          <path class="line" d={linePath(values, end)} />
          <path class="line dots" d={dotsPath(values, end)} />
        </g>
      );
    const d = barsPath(values, sums[nth] ?? [], end);
    return <path key={label} style={{ fill: colourValue }} d={d} />;
  });
}

function computeScale({ series, shape, times }: PlotProps) {
  const sums = shape === "stacked" ? sumsOf(series, times.length) : [];
  const highest = shape === "stacked" ? (sums.at(-1) ?? []) : series.flatMap(({ values }) => values);
  const max = Math.max(0, ...highest.map((value) => value ?? 0));
  return { sums, max, end: shape === "stacked" ? scaleEnd(max) : durationScaleEnd(max) };
}

export function Plot(props: PlotProps) {
  const { title, list, times, series, shape, words = count } = props;
  const onScale = shape === "stacked" ? count : roundDuration;
  const hoveredStep = useSignal<number | undefined>(undefined);
  const measures = computeScale(props);
  const steps = Math.max(1, times.length);
  const at = hoveredStep.value;
  const time = at === undefined ? undefined : times[at];
  const shown = ({ values, total }: Series): string => {
    if (time === undefined || at === undefined) return total;
    const value = values[at] ?? null;
    return value === null ? "–" : words(value);
  };
  const point = ({
    currentTarget,
    clientX,
  }: PointerEvent & { readonly currentTarget: HTMLElement }): void => {
    const { left, width } = currentTarget.getBoundingClientRect();
    hoveredStep.value = Math.min(steps - 1, Math.max(0, Math.floor((steps * (clientX - left)) / width)));
  };
  const offset = -60 * new Date().getTimezoneOffset();
  return (
    <figure class="plot">
      <figcaption>
        <h3>{list === undefined ? title : <a href={list}>{title}</a>}</h3>
        {time !== undefined && <span class="muted">{dayAndClock(1_000 * time)}</span>}
      </figcaption>
      <ul class="legend">
        {series.map((one) => (
          <li key={one.label} style={{ "--tone": `var(--${one.colour})` }}>
            {one.label} <strong>{shown(one)}</strong>
          </li>
        ))}
      </ul>
      <div
        class="area"
        aria-hidden="true"
        onPointerMove={point}
        onPointerLeave={() => {
          hoveredStep.value = undefined;
        }}
      >
        <svg viewBox={`0 0 ${steps} 100`} preserveAspectRatio="none" aria-hidden="true">
          <path class="scale" d={`M0 0h${steps}M0 50h${steps}M0 100h${steps}`} />
          <Shapes {...props} {...measures} />
          {at !== undefined && <rect class="pointed" x={at} width={1} height={100} />}
        </svg>
        {(measures.max > 0 ? [0, 0.5, 1] : [0]).map((part) => (
          <span key={part} class="value" style={{ top: `${100 * (1 - part)}%` }}>
            {part === 0 ? 0 : onScale(part * measures.end)}
          </span>
        ))}
        {timeLabels(times, offset).map(({ at: step, time: shownTime, isDay }) => (
          <span key={shownTime} class="time" style={{ left: `min(${(100 * step) / steps}%, 100% - 12px)` }}>
            {(isDay ? shortDay : shortClock)(1_000 * shownTime)}
          </span>
        ))}
      </div>
    </figure>
  );
}

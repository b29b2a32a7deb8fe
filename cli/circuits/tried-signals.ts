/** Pairs a trial proof's public signals with their values, for display. */
import type { Signal } from "./signals.ts";

/** The maximum number of signals to print, and of values for each signal. */
export const SIGNALS_SHOWN_MAX = 20;

export interface TriedSignal extends Signal {
  readonly values: readonly string[];
}

export function withValues<Named extends { readonly count: number }>(
  signals: readonly Named[],
  publicInputs: readonly string[],
): readonly (Named & Pick<TriedSignal, "values">)[] {
  const rest = [...publicInputs];
  return signals.map((signal) => ({ ...signal, values: rest.splice(0, signal.count) }));
}

/** Formats the first signals, and all the inputs, one per line. */
export function signalLines(
  tried: readonly (Pick<TriedSignal, "name" | "values"> & { readonly from?: string | undefined })[],
): readonly string[] {
  const shown = tried.filter(({ from }, i) => from !== undefined || i < SIGNALS_SHOWN_MAX);
  return shown.map(({ name, values }) => {
    const more = values.length > SIGNALS_SHOWN_MAX ? ", …" : "";
    return `  ${name} = ${values.slice(0, SIGNALS_SHOWN_MAX).join(", ")}${more}`;
  });
}

/** Stops the launcher after a signal, or when the npm process that started it has ended. */
import { npmWatch } from "./npm-parent.ts";

const PARENT_POLL_MS = 250;
const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

export interface StopSignal {
  readonly signal: AbortSignal;
  /** Stops listening. */
  dispose(): void;
}

/** `script` is the name of the npm script. */
export function listenForStop(script: string, onSecondSignal: () => void): StopSignal {
  const controller = new AbortController();
  const stop = (name?: NodeJS.Signals) => {
    if (!controller.signal.aborted) controller.abort(new Error("stopped by a signal"));
    // A terminal that closes can send SIGHUP twice.
    else if (name !== "SIGHUP") onSecondSignal();
  };
  for (const name of SIGNALS) process.on(name, stop);

  const npmGone = npmWatch(script);
  const watch =
    npmGone === undefined
      ? undefined
      : setInterval(() => {
          if (!controller.signal.aborted && npmGone()) stop();
        }, PARENT_POLL_MS);
  watch?.unref();
  return {
    signal: controller.signal,
    dispose() {
      for (const name of SIGNALS) process.removeListener(name, stop);
      clearInterval(watch);
    },
  };
}

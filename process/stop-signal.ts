/** Stops a launcher or a pool after a signal, or when the npm process that started it has ended. */
import { npmWatch } from "./npm-parent.ts";

const PARENT_POLL_MS = 250;
const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
/** One Ctrl-C or stop can arrive both directly and through npm or select-node.js. */
const SAME_SIGNAL_MS = 1_000;

export interface StopSignal {
  readonly signal: AbortSignal;
  /** Stops listening. */
  dispose(): void;
}

/**
 * @param script the name of an npm script that runs this process
 * @param onHangup if given, SIGHUP calls it and stops nothing
 */
export function listenForStop(
  script: string | undefined,
  onSecondSignal: () => void,
  onHangup?: () => void,
): StopSignal {
  const controller = new AbortController();
  const stop = () => controller.abort(new Error("stopped by a signal"));
  let asked_at: number | undefined;
  function receive(name: NodeJS.Signals): void {
    if (name === "SIGHUP" && onHangup !== undefined) {
      // npm does not survive it.
      clearInterval(watch);
      onHangup();
      return;
    }
    stop();
    // A terminal that closes can send SIGHUP twice.
    if (name === "SIGHUP") return;
    asked_at ??= performance.now();
    if (performance.now() - asked_at >= SAME_SIGNAL_MS) onSecondSignal();
  }
  for (const name of SIGNALS) process.on(name, receive);

  const npmGone = npmWatch(script);
  let was_gone = false;
  // The second look leaves time for the SIGHUP that has ended npm.
  function look(): void {
    if (was_gone) stop();
    was_gone = npmGone?.() === true;
  }
  const watch = npmGone && setInterval(look, PARENT_POLL_MS).unref();
  return {
    signal: controller.signal,
    dispose() {
      for (const name of SIGNALS) process.removeListener(name, receive);
      clearInterval(watch);
    },
  };
}

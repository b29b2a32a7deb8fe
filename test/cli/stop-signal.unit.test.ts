import { expect, test, vi } from "vitest";
import { listenForStop } from "../../cli/local-cluster/stop-signal.ts";

test("a second SIGHUP lets the pool clean up, and a second Ctrl-C does not wait", ({ onTestFinished }) => {
  const onSecondSignal = vi.fn();
  const { signal, dispose } = listenForStop("start", onSecondSignal);
  onTestFinished(dispose);
  // Not emitted: the test runner listens too.
  const receive = (name: NodeJS.Signals) => process.listeners(name).at(-1)?.(name);
  receive("SIGHUP");
  receive("SIGHUP");
  expect(signal.aborted).toBe(true);
  expect(onSecondSignal).not.toHaveBeenCalled();
  receive("SIGINT");
  expect(onSecondSignal).toHaveBeenCalledOnce();
});

import { expect, test, vi } from "vitest";
import { listenForStop } from "../../process/stop-signal.ts";

test("a second SIGHUP lets the pool clean up, and a later Ctrl-C does not wait", ({ onTestFinished }) => {
  const onSecondSignal = vi.fn();
  const { signal, dispose } = listenForStop("start", onSecondSignal);
  onTestFinished(dispose);
  // Not emitted: the test runner listens too.
  const receive = (name: NodeJS.Signals) => process.listeners(name).at(-1)?.(name);
  receive("SIGHUP");
  receive("SIGHUP");
  expect(signal.aborted).toBe(true);
  expect(onSecondSignal).not.toHaveBeenCalled();
  const now = vi.spyOn(performance, "now").mockReturnValue(0);
  onTestFinished(() => now.mockRestore());
  receive("SIGINT");
  now.mockReturnValue(999);
  receive("SIGTERM");
  expect(onSecondSignal).not.toHaveBeenCalled();
  now.mockReturnValue(1_000);
  receive("SIGINT");
  expect(onSecondSignal).toHaveBeenCalledOnce();
});

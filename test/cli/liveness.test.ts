import { expect, onTestFinished, test, vi } from "vitest";
import { keepResponsive } from "../../cli/local-cluster/liveness.ts";
import { eventually } from "../cluster/harness.ts";

test("failed liveness probes don't restart a process that is still starting up", async () => {
  let [launches, failures, successes] = [0, 0, 0];
  let recovers = false;
  const lines: string[] = [];
  const program = { command: "sleep", args: ["600"], cwd: "/", env: process.env, grace_ms: 100 };
  const probe = async (): Promise<boolean> => {
    const responds = launches === 1 || recovers;
    recovers = false;
    if (responds) successes++;
    else failures++;
    return responds;
  };
  const kept = keepResponsive(
    { title: "It", program, attach: () => launches++, say: (line) => lines.push(line) },
    probe,
    5,
  );
  onTestFinished(() => kept.end());
  await eventually("the first process responds", async () => successes > 0);
  kept.restart("was interrupted");
  const restart = vi.spyOn(kept, "restart");
  await eventually("the second process is slow to start", async () => failures > 10);
  expect(restart).not.toHaveBeenCalled();

  recovers = true;
  await eventually("a third process starts", async () => launches === 3);
  expect(lines[1]).toContain("stopped responding");
});

import { expect, test, vi } from "vitest";
import { eventually } from "./eventually.ts";

test("returns the first truthy value, and retries a condition that throws", async () => {
  const condition = vi
    .fn()
    .mockRejectedValueOnce(new Error("down"))
    .mockReturnValueOnce(0)
    .mockReturnValue(7);
  expect(await eventually("a number", condition)).toBe(7);
});

test("a timeout reports the last error", async () => {
  const waiting = eventually("a leader", () => Promise.reject(new Error("down")), 0);
  await expect(waiting).rejects.toThrow("not within 0 ms: a leader; last seen: Error: down");
});

test("stops waiting once the program has exited, but checks the condition one more time", async () => {
  const program = { hasExited: () => true, output: () => "it crashed" };
  expect(await eventually("a line", () => true, undefined, program)).toBe(true);
  await expect(eventually("a line", () => false, undefined, program)).rejects.toThrow(/exited.*it crashed/s);
});

/** Checks that the Raft core releases obsolete state. No other test would notice these leaks. */
import { expect, test } from "vitest";
import { ConfigurationHistory } from "../../src/raft/configuration-history.ts";
import { append, at } from "./harness/messages.ts";
import { command, LIMITS, Replica, voters } from "./harness/replica.ts";

test("an old configuration is released once a snapshot covers a newer one", () => {
  const configurations = new ConfigurationHistory(voters("a"), 0);
  for (const index of [3, 6, 9]) configurations.append(index, voters("a", `${index}`));
  configurations.forgetBefore(7);
  expect(configurations.at(5)).toBeUndefined();
  expect(configurations.at(7)).toEqual(voters("a", "6"));
  expect(configurations.current).toEqual(voters("a", "9"));
});

test("entries that were overwritten no longer count towards byte limits", () => {
  const a = new Replica("a", {}, { limits: { ...LIMITS, committedBytes: 10 } });
  const large = "x".repeat(20);
  a.raft.step(append(["b", "a", 1], at(0, 0), [command(1, 1, large), command(1, 2, large)]));
  const small = [1, 2, 3].map((index) => command(2, index, "yy"));
  a.raft.step(append(["c", "a", 2], at(0, 0), small, { commit: 3 }));
  expect(a.raft.takeReady()?.committed).toEqual(small);
});

import { expect, test } from "vitest";
import { resolveSynonyms } from "../../cli/commands/synonyms.ts";

const resolved = async (line: string): Promise<string> => (await resolveSynonyms(line.split(" "))).join(" ");

test.each([
  ["tasks list --status failed", "tasks --status failed"],
  ["list circuits", "circuits"],
  ["task show 019b", "tasks 019b"],
  ["tasks cancel 019b", "cancel 019b"],
  ["circuit rm age", "circuits remove age"],
  ["workers drain gpu-1", "drain gpu-1"],
  ["cluster status", "cluster"],
  ["tokens list --json", "token --list --json"],
  ["token create ann submitter", "token ann submitter"],
])("%s means %s", async (line, meaning) => {
  expect(await resolved(line)).toBe(meaning);
});

test.each([
  "token list viewer",
  "token list --revoke",
  "token create submitter --json",
  "workers status --json",
  "circuits add list",
  "submit list {}",
  "cluster remove coordinator-2",
])("%s is already valid, and keeps its meaning", async (line) => {
  expect(await resolved(line)).toBe(line);
});

/**
 * Checks that every mutation still matches the code and refers to an existing test. `npm run mutate` checks
 * that the tests catch the faults, which is too slow to do here.
 */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { access } from "./faults/access.ts";
import { mutations } from "./faults/index.ts";
import { applyMutation } from "./mutation.ts";

const TRAPS = 47;
/**
 * Traps that can't be injected into the Raft core. Trap 43 is reusing an ID after its storage was deleted,
 * but IDs are assigned by the code that hosts the core.
 */
const TRAPS_OF_THE_HOST = [43];

function textOf(path: string): string {
  return readFileSync(new URL(path, import.meta.url), "utf8");
}

test("every fault has a unique ID, matches its source file, and refers to an existing test", () => {
  expect(new Set(mutations.map(({ id }) => id)).size).toBe(mutations.length);
  const occursOnce = (file: string, text: string) => textOf(`../../${file}`).split(text).length === 2;
  const unfit = mutations.filter(({ file, before, after }) => before === after || !occursOnce(file, before));
  const untested = mutations.filter(({ killer }) =>
    killer.type === "simulator" ? killer.seeds < 1 : !occursOnce(killer.file, JSON.stringify(killer.title)),
  );
  expect([
    ...unfit.map(({ id, file }) => `${id} does not fit ${file}`),
    ...untested.map(({ id }) => `${id} names no test`),
  ]).toEqual([]);
});

test("the default CI run catches every fault in access control and PLONK", () => {
  const slow = textOf("../../.ci/slow-tests").split("\n");
  const uncaught = mutations.filter(
    (fault) =>
      fault.killer.type === "test" &&
      slow.includes(fault.killer.file) &&
      (access.includes(fault) || /^test\/(tokens|prover\/plonk)\//.test(fault.killer.file)),
  );
  expect(uncaught.map(({ id }) => id)).toEqual([]);
});

test("every trap that concerns the core has a fault", () => {
  const fallen = new Set(mutations.flatMap(({ traps }) => traps ?? []));
  const expected = Array.from({ length: TRAPS }, (_, index) => index + 1);
  expect(expected.filter((trap) => !fallen.has(trap))).toEqual(TRAPS_OF_THE_HOST);
});

test("a fault whose text is missing or ambiguous is an error", () => {
  const [mutation] = mutations;
  if (mutation === undefined) throw new Error("there are no faults");
  for (const source of ["", mutation.before + mutation.before]) {
    expect(() => applyMutation(source, mutation)).toThrow(`"${mutation.id}" must find its text exactly once`);
  }
});

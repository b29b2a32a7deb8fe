/** Tests the parser in isolation, with files that are well formed but aren't valid proofs. */
import { expect, test } from "vitest";
import { readProofFile } from "../../../src/proofs/systems/sp1-compressed/proof-file.ts";

const size = (value: number) => Buffer.from(BigUint64Array.of(BigInt(value)).buffer);
const elements = (count: number) => Buffer.alloc(4 * count);
const list = (items: readonly Buffer[]) => Buffer.concat([size(items.length), ...items]);
const NONE = list([]);
const TENSOR = [NONE, list([size(0), size(0)])];
const SUMCHECK = [NONE, elements(4), NONE, elements(4)];

/** Builds a proof file. Each round lists the column counts of its single-row tables. */
function fileWith(rounds: readonly (readonly number[])[]): Buffer {
  const tables = rounds.map((round) => list(round.map((columns) => Buffer.concat([size(1), size(columns)]))));
  const key = elements(26);
  const logup = [...TENSOR, ...TENSOR, NONE, NONE, NONE, elements(1)];
  const basefold = [NONE, NONE, NONE, NONE, elements(6), NONE];
  const jagged = [...basefold, ...SUMCHECK, ...SUMCHECK, list(tables), NONE, elements(4), size(0), size(0)];
  const shard = [size(187), elements(187), elements(8), ...logup, ...SUMCHECK, NONE, ...jagged];
  const proof = [Buffer.of(1, 0, 0, 0), key, ...shard, size(0), size(18), elements(18 * 8)];
  return Buffer.concat([...proof, NONE, size(6), Buffer.from("v6.1.0"), Buffer.of(0)]);
}

test("accepts tables as wide as those in SP1's recursion", () => {
  const round = [16, 313, 5, 0, 1];
  expect(readProofFile(fileWith([round, round])).exit_code).toBe(0);
});

test.each([
  ["one table", [[2_000_000]]],
  ["many tables", [Array(2_000).fill(1_000)]],
  ["many rounds", Array(2_000).fill([1_000])],
])("rejects column counts that would exhaust the verifier's memory: %s", (_, rounds) => {
  expect(() => readProofFile(fileWith(rounds))).toThrow("too many columns");
});

import { expect, test } from "vitest";
import { define } from "../../cli/circuits/define.ts";
import { circuitFiles } from "../circuits/index.ts";

test("the refusal of a key alone names the flag for a circuit whose public signals are all outputs", async () => {
  const target = { url: undefined, state: "unused", replicas: 1, json: false } as const;
  const addition = { ...target, name: "outputs", zkey: circuitFiles("mul").zkey };
  await expect(define({ ...addition, unchecked: false })).rejects.toThrow("are outputs, use --unchecked");
  expect((await define({ ...addition, unchecked: true })).definition).toMatchObject({ witness_only: true });
});

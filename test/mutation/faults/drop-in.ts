/** Faults that would make `troika/snarkjs` reveal private inputs to the cluster. */
import { type Mutation, test } from "../mutation.ts";

const CLEAR = "test/drop-in/clear-inputs.test.ts";
const LIE = test(CLEAR, "fullProve fails if the cluster claims that a private input is public");
const PROVE = test(CLEAR, "prove reveals at most the key's public values, and encrypts the witness");

export const dropIn: readonly Mutation[] = [
  {
    id: "drop-in-unsealed-by-default",
    fault: "a program without TROIKA_SEAL sends its secrets in the clear",
    file: "drop-in/settings.ts",
    before: 'if (value === "off") return undefined;',
    after: 'if (!value.startsWith("age1")) return undefined;',
    killer: test(CLEAR, "a call without TROIKA_SEAL sends nothing"),
  },
  {
    id: "drop-in-trusts-cluster",
    fault: "fullProve shows every input that the cluster calls public",
    file: "drop-in/prove.ts",
    before: "if (settings.recipient !== undefined) await assertPublic",
    after: "if (settings.recipient === undefined) await assertPublic",
    killer: LIE,
  },
  {
    id: "drop-in-private-place",
    fault: "the first private input counts as public",
    file: "drop-in/local-files.ts",
    before: "return { protocol, order, witness_size: witnessSize, public_count: publicCount, sha256 };",
    after: "return { protocol, order, witness_size: witnessSize, public_count: publicCount + 1, sha256 };",
    killer: LIE,
  },
  {
    id: "drop-in-single-input",
    fault: "a circuit's only input is shown because an output resembles it",
    file: "drop-in/clear-inputs.ts",
    before: "calculator.input_size === 1",
    after: "false",
    killer: test(
      CLEAR,
      "fullProve never reveals a circuit's only input, which could be confused with an output",
    ),
  },
  {
    id: "drop-in-other-key",
    fault: "the key of a circuit with more public signals makes private inputs look public",
    file: "drop-in/clear-inputs.ts",
    before: "assertWitnessMatchesKey(calculator, key);",
    after: "",
    killer: test(CLEAR, "fullProve rejects the key of another circuit with more public signals"),
  },
  {
    id: "drop-in-long-input",
    fault: "values that follow a public input in the same list are shown",
    file: "drop-in/clear-inputs.ts",
    before: "length !== count || index + length > key.public_count",
    after: "false",
    killer: test(CLEAR, "fullProve reveals no values beyond a public input's length"),
  },
  {
    id: "drop-in-return",
    fault: "a field called return is shown, as for Noir",
    file: "drop-in/run-task.ts",
    before: "!Object.hasOwn(clear, name)",
    after: "false",
    killer: test(CLEAR, "fullProve doesn't reveal a field named `return`"),
  },
  {
    id: "drop-in-all-inputs",
    fault: "a sealed task has all inputs in the clear, and only the cluster's list stops it",
    file: "drop-in/run-task.ts",
    before: "public: Object.keys(clear)",
    after: "public: Object.keys(input)",
    killer: test(CLEAR, "fullProve reveals only the public inputs"),
  },
  {
    id: "drop-in-plain-file",
    fault: "a witness is uploaded without encryption",
    file: "drop-in/run-task.ts",
    before: "if (recipient === undefined) {",
    after: "if (recipient === undefined || file) {",
    killer: PROVE,
  },
];

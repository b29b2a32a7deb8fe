/** Faults in the built-in Groth16 prover. */
import { type Mutation, test } from "../mutation.ts";

const FOLDER = "worker-sim/prover/groth16";
const THREADS = "worker-sim/prover/threads.ts";
const DISPATCH = "worker-sim/prover/dispatch.ts";
const AGREEMENT = "test/worker-sim/groth16/agreement.unit.test.ts";
const CHECKS = "test/worker-sim/groth16/checks.test.ts";
const KEPT_KEYS = "test/worker-sim/groth16/kept-keys.unit.test.ts";
const BLINDING = test(
  "test/worker-sim/groth16/blinding.unit.test.ts",
  "a blinded proof does not let anybody test a guess at the unblinded one",
);

export const prover: readonly Mutation[] = [
  {
    id: "blinding-without-u",
    fault: "a proof shows its unblinded point A",
    file: `${FOLDER}/blinding.ts`,
    before: "[randomScalar(), randomScalar()]",
    after: "[mcl.deserializeHexStrToFr('01'.padEnd(64, '0')), randomScalar()]",
    killer: BLINDING,
  },
  {
    id: "blinding-without-v",
    fault: "a proof shows its unblinded point C",
    file: `${FOLDER}/blinding.ts`,
    before: "[randomScalar(), randomScalar()]",
    after: "[randomScalar(), new mcl.Fr()]",
    killer: BLINDING,
  },
  {
    id: "opposite-points-stay",
    fault: "the sum of opposite points in one bucket is not infinity",
    file: `${FOLDER}/buckets.ts`,
    before: "if (vanished[pair] === 1)",
    after: "if (vanished[pair] === 2)",
    killer: test(AGREEMENT, "a key whose points are %s"),
  },
  {
    id: "idle-keys-stay",
    fault: "loaded keys exceed MEMORY_GB",
    file: `${FOLDER}/kept-keys.ts`,
    before: "if (!this.#isInUse(other)) this.forget(other);",
    after: "if (!this.#isInUse(other)) continue;",
    killer: test(
      KEPT_KEYS,
      "keys stay loaded, and the least recently used goes when a proof needs its memory",
    ),
  },
  {
    id: "faulty-key-is-used-again",
    fault: "every proof with a key at which the built-in prover fails is made twice",
    file: DISPATCH,
    before: "for_snarkjs.add(zkey);\n        keys.forget(zkey);",
    after: "keys.forget(zkey);",
    killer: test(CHECKS, "after one fault of the built-in prover, snarkjs keeps the key"),
  },
  {
    id: "snarkjs-beside-the-key",
    fault: "a wrong witness makes the pool exceed MEMORY_GB",
    file: DISPATCH,
    before: "keys.begin(undefined, signal)",
    after: "keys.begin(zkeyOf(job), signal)",
    killer: test(CHECKS, "snarkjs does not prove beside a loaded key for which there is no spare memory"),
  },
  {
    id: "code-freed-twice",
    fault: "a thread that ends can crash the pool",
    file: THREADS,
    before: 'setFlagsFromString("--no-wasm-code-gc");',
    after: "",
    killer: test(
      "test/worker-sim/threads.test.ts",
      "V8 frees no code of WebAssembly while threads prove, which can crash the whole pool on Node 24",
    ),
  },
];

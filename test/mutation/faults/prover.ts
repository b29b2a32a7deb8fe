/** Faults in the built-in prover. */
import { type Mutation, test } from "../mutation.ts";

const GROTH16 = "worker-sim/prover/groth16";
const COMMON = "worker-sim/prover/common";
const BUILT_IN = "worker-sim/prover/built-in";
const PLONK = "worker-sim/prover/plonk";
const THREADS = "worker-sim/prover/dispatch/threads.ts";
const DISPATCH = "worker-sim/prover/dispatch/dispatch.ts";
const AGREEMENT = "test/worker-sim/groth16/agreement.unit.test.ts";
const HELPERS = "test/worker-sim/groth16/helpers.unit.test.ts";
const GARBAGE = "test/worker-sim/groth16/helper-garbage.test.ts";
const CHECKS = "test/worker-sim/groth16/checks.test.ts";
const KEPT_KEYS = "test/worker-sim/groth16/key-cache.unit.test.ts";
const DERIVATION = "test/worker-sim/groth16/derivation.unit.test.ts";
const SWITCHES = "test/worker-sim/groth16/switches.test.ts";
const PLONK_AGREEMENT = "test/worker-sim/plonk/agreement.test.ts";
const PLONK_GUARDS = "test/worker-sim/plonk/guards.test.ts";
const FRESH_FACTORS = test(
  PLONK_AGREEMENT,
  "each of the eleven random blinding factors affects the commitments that it should",
);
const DAMAGED_KEY = test(PLONK_GUARDS, "a key with %s is reported as corrupt");
const BLINDING = test(
  "test/worker-sim/groth16/blinding.unit.test.ts",
  "a blinded proof can't be used to confirm a guess of the unblinded one",
);

export const prover: readonly Mutation[] = [
  {
    id: "blinding-without-u",
    fault: "a proof shows its unblinded point A",
    file: `${GROTH16}/blinding.ts`,
    before: "[randomScalar(), randomScalar()]",
    after: "[mcl.deserializeHexStrToFr('01'.padEnd(64, '0')), randomScalar()]",
    killer: BLINDING,
  },
  {
    id: "blinding-without-v",
    fault: "a proof shows its unblinded point C",
    file: `${GROTH16}/blinding.ts`,
    before: "[randomScalar(), randomScalar()]",
    after: "[randomScalar(), new mcl.Fr()]",
    killer: BLINDING,
  },
  {
    id: "opposite-points-stay",
    fault: "the sum of opposite points in one bucket is not infinity",
    file: `${COMMON}/buckets.ts`,
    before: "if (vanished[pair] === 1)",
    after: "if (vanished[pair] === 2)",
    killer: test(AGREEMENT, "proofs match snarkjs for a key whose points are %s"),
  },
  {
    id: "idle-keys-stay",
    fault: "loaded keys exceed MEMORY_GB",
    file: `${BUILT_IN}/key-cache.ts`,
    before: "!isProtected(other)) this.forget(other);",
    after: "!isProtected(other)) continue;",
    killer: test(
      KEPT_KEYS,
      "keys stay loaded, and the least recently used one is evicted when a proof needs its memory",
    ),
  },
  {
    id: "faulty-key-is-used-again",
    fault: "every proof with a key at which the built-in prover fails is made twice",
    file: DISPATCH,
    before: 'forSnarkjs.set(zkey, "failed");\n        keys.forget(zkey);',
    after: "keys.forget(zkey);",
    killer: test(
      CHECKS,
      "after the built-in prover fails with a key, all later proofs with that key use snarkjs",
    ),
  },
  {
    id: "snarkjs-beside-the-key",
    fault: "a wrong witness makes the pool exceed MEMORY_GB",
    file: DISPATCH,
    before: "keys.begin(undefined, signal)",
    after: "keys.begin(zkeyOf(job), signal)",
    killer: test(CHECKS, "a loaded key is evicted before snarkjs runs if there is no spare memory"),
  },
  {
    id: "constraints-keep-old-witness",
    fault: "the values of one task's witness enter the next proof of the thread",
    file: `${GROTH16}/quotient.ts`,
    before: "values.fill(0);",
    after: "",
    killer: test(HELPERS, "data that one witness leaves in a thread's memory doesn't affect the next proof"),
  },
  {
    id: "witness-buffer-reused",
    fault: "two proofs get the same buffer for their witnesses",
    file: `${COMMON}/reading.ts`,
    before: "const words = sharedArray(Uint32Array, size * WORDS);",
    after: "const words = (loadWitness.kept ??= sharedArray(Uint32Array, size * WORDS));",
    killer: test(HELPERS, "two proofs share only the key's buffers, and never write to them"),
  },
  {
    id: "terms-not-grouped",
    fault: "a key whose terms are not in order gives wrong proofs",
    file: `${GROTH16}/key.ts`,
    before: "groupByChunk(terms, domain);",
    after: "",
    killer: test(AGREEMENT, "proofs match snarkjs for a key with shuffled terms"),
  },
  {
    id: "slices-overlap",
    fault: "the slices of an MSM share points",
    file: `${COMMON}/plan.ts`,
    before: "points: span(slice, slices, points),",
    after:
      "points: { ...span(slice, slices, points), first: Math.max(0, span(slice, slices, points).first - 1) },",
    killer: test(AGREEMENT, "proofs match snarkjs when MSMs are split by point range across many threads"),
  },
  {
    id: "stage-starts-early",
    fault: "a pass of the FFT reads rows that another thread has not written yet",
    file: `${COMMON}/stages.ts`,
    before: "waitForParts(progress, first)",
    after: "waitForParts(progress, 0)",
    killer: test(HELPERS, "a stage doesn't start until another thread has finished the previous stage"),
  },
  {
    id: "helper-not-recalled",
    fault: "helpers keep the cores that new jobs need",
    file: `${BUILT_IN}/helpers.ts`,
    before: "Atomics.store(recalled, 0, 1);",
    after: "void recalled;",
    killer: test(HELPERS, "a helper thread finishes its current part and then yields its core to a new job"),
  },
  {
    id: "lost-part-awaited",
    fault: "a proof waits forever for the part of a helper that has died",
    file: `${BUILT_IN}/helpers.ts`,
    before: "abandon(state.work.progress);\n      this.#assign();",
    after: "void state;\n      this.#assign();",
    killer: test(HELPERS, "a proof fails instead of hanging when one of its helper threads dies"),
  },
  {
    id: "cancellation-ends-all-helpers",
    fault: "the cancellation of one proof ends the helpers of another",
    file: `${BUILT_IN}/helpers.ts`,
    before: "? [] : this.#helpersIn(job)",
    after: "? [] : [...this.#helpers]",
    killer: test(
      HELPERS,
      "canceling a proof terminates only its own helpers, and other proofs remain correct",
    ),
  },
  {
    id: "avx2-on-any-node",
    fault: "V8's experimental flag is set on a version of Node that was not tested",
    file: `${COMMON}/avx2.ts`,
    before: "TESTED_NODE_MAJORS.includes(",
    after: "24 <= (",
    killer: test(
      HELPERS,
      "AVX2 is used only on x64 processors that have it, and with a tested version of Node",
    ),
  },
  {
    id: "code-freed-twice",
    fault: "a thread that ends can crash the pool",
    file: THREADS,
    before: 'setFlagsFromString("--no-wasm-code-gc");',
    after: "",
    killer: test(
      "test/worker-sim/threads.test.ts",
      "V8 doesn't garbage-collect WebAssembly code during proofs, which can crash the pool on Node 24",
    ),
  },
  {
    id: "failure-confirmed-for-all",
    fault: "after one wrong witness, snarkjs checks no other failure of the built-in prover",
    file: DISPATCH,
    before: "confirmed.has(job.task_id)",
    after: "confirmed.size > 0",
    killer: test(
      "test/worker-sim/groth16/invalid-proofs.test.ts",
      "a failed proof is double-checked with snarkjs only once per task, unless that check is interrupted",
    ),
  },
  {
    id: "cancellation-confirms-failure",
    fault: "an interrupted proof of snarkjs counts as evidence of a wrong witness",
    file: DISPATCH,
    before: 'error instanceof ProverError && error.code === "no-proof"',
    after: "true",
    killer: test(
      "test/worker-sim/groth16/invalid-proofs.test.ts",
      "a failed proof is double-checked with snarkjs only once per task, unless that check is interrupted",
    ),
  },
  {
    id: "shift-not-folded",
    fault: "the derived points lack the constant terms that a proof leaves out",
    file: `${GROTH16}/derivation.ts`,
    before: "terms[at + SIDE] === 1 ? terms[at + SIGNAL] : undefined",
    after: "undefined",
    killer: test(DERIVATION, "derived and original points give the same proof for constraints with %s"),
  },
  {
    id: "negative-scalar-cut",
    fault: "an MSM reads a negative scalar as a large positive one",
    file: `${COMMON}/msm.ts`,
    before: ">> signShift",
    after: ">>> signShift",
    killer: test(AGREEMENT, "an MSM handles negative scalars at every window width"),
  },
  {
    id: "derived-opposites-stay",
    fault: "the sum of opposite points in a derivation is not infinity",
    file: `${COMMON}/point-list.ts`,
    before: "vanished[pair++] === 1",
    after: "vanished[pair++] === 2",
    killer: test(DERIVATION, "derived and original points give the same proof if the key's H points are %s"),
  },
  {
    id: "derived-at-once",
    fault: "a key's first proof starts a derivation of many minutes",
    file: `${BUILT_IN}/switches.ts`,
    before: "tally.savings >= START_ADDITIONS + derive.additions",
    after: "true",
    killer: test(
      SWITCHES,
      "points are derived once a key is used enough to justify it, and a later pool reads them from disk",
    ),
  },
  {
    id: "switch-without-gain",
    fault: "a key switches to derived points that save next to nothing",
    file: `${BUILT_IN}/switches.ts`,
    before: "(1 - GAIN_MIN) * on_coset",
    after: "on_coset",
    killer: test(
      SWITCHES,
      "a key switches to derived points only if they save at least 10%, and switches back when they stop helping",
    ),
  },
  {
    id: "derivation-keeps-memory",
    fault: "a derivation keeps the memory that a proof has reserved",
    file: `${BUILT_IN}/key-cache.ts`,
    before: "this.#switches.stop();",
    after: ";",
    killer: test(
      SWITCHES,
      "a derivation needs spare memory, and stops when a proof needs that memory or the pool closes",
    ),
  },
  {
    id: "derivation-evicted-like-a-cache",
    fault: "the fallback for a wrong witness wastes a derivation, although the memory is enough for both",
    file: `${BUILT_IN}/key-cache.ts`,
    before: "this.#switches.isCostly(other)",
    after: "false",
    killer: test(
      SWITCHES,
      "points that aren't on disk survive memory pressure that would evict an ordinary idle key",
    ),
  },
  {
    id: "fallback-stops-derivation",
    fault: "any client can stop a derivation, by making snarkjs take its memory",
    file: `${BUILT_IN}/key-cache.ts`,
    before: "protect(() => this.#protectedBytes())",
    after: "protect(() => 0)",
    killer: test(
      SWITCHES,
      "a wrong witness neither stops a derivation nor evicts points that aren't on disk",
    ),
  },
  {
    id: "derived-file-unchecked",
    fault: "a damaged file of derived points is used",
    file: `${BUILT_IN}/derived-file.ts`,
    before: "!stored.equals(hash.digest())",
    after: "false",
    killer: test(SWITCHES, "a derived points file with %s is deleted instead of being used"),
  },
  {
    id: "bad-points-go-to-snarkjs",
    fault: "wrong derived points count as a fault of the whole built-in prover",
    file: DISPATCH,
    before: "runOrThrow(job, withoutDerivedPoints(key), signal)",
    after: "runOrThrow(job, key, signal)",
    killer: test(
      SWITCHES,
      "incorrect derived points are discarded, and the proof is retried without falling back to snarkjs",
    ),
  },
  {
    id: "wrong-witness-discards-points",
    fault: "any client can make a pool derive a key's points again",
    file: DISPATCH,
    before: 'if (second.type === "proved") await',
    after: "await",
    killer: test(
      SWITCHES,
      "proofs with derived points are valid, and a wrong witness doesn't cause the points to be discarded",
    ),
  },
  {
    id: "derived-file-outlives-downloads",
    fault: "the cache deletes a circuit's files before derived points",
    file: "worker-sim/artifacts/eviction.ts",
    before: "rank(a) - rank(b) || ",
    after: "",
    killer: test(
      "test/worker-sim/artifacts/cache.test.ts",
      "a derived file is cached only if there is spare space, and is evicted before any downloaded file",
    ),
  },
  {
    id: "plonk-wires-blinded-once",
    fault: "a wire polynomial has one blinding factor, but is revealed at two points",
    file: `${PLONK}/prover.ts`,
    before: "blind(wire, n, 2);",
    after: "blind(wire, n, 1);",
    killer: FRESH_FACTORS,
  },
  {
    id: "plonk-product-blinded-twice",
    fault: "the grand product lacks its third blinding factor",
    file: `${PLONK}/prover.ts`,
    before: "blind(z, n, 3);",
    after: "blind(z, n, 2);",
    killer: FRESH_FACTORS,
  },
  {
    id: "plonk-quotient-not-blinded",
    fault: "the parts of the quotient are committed without blinding",
    file: `${PLONK}/prover.ts`,
    before: "blindQuotient(t, n);",
    after: "",
    killer: FRESH_FACTORS,
  },
  {
    id: "plonk-factor-drawn-but-unused",
    fault: "the parts of the quotient share one blinding factor",
    file: `${PLONK}/blinding.ts`,
    before: "[freshFactor(), freshFactor()]",
    after: "Array(2).fill([freshFactor(), freshFactor()][0])",
    killer: FRESH_FACTORS,
  },
  {
    id: "plonk-factors-reused",
    fault: "all proofs of a thread have the same blinding factors",
    file: `${PLONK}/blinding.ts`,
    before: "const factor = freshFactor();",
    after: "const factor = (blind[degree] ??= freshFactor());",
    killer: FRESH_FACTORS,
  },
  {
    id: "plonk-factors-short",
    fault: "a blinding factor has only 64 random bits",
    file: `${PLONK}/blinding.ts`,
    before: "randomBytes(RANDOM_BYTES)",
    after: "randomBytes(RANDOM_BYTES).subarray(0, 8)",
    killer: FRESH_FACTORS,
  },
  {
    id: "plonk-lost-part-ignored",
    fault: "a commitment lacks the part of a helper that has died",
    file: `${PLONK}/commitments.ts`,
    before: "return commit(powers, polynomials);",
    after: ";",
    killer: test(
      PLONK_AGREEMENT,
      "a round is recomputed with the same blinding factors if its helper thread dies",
    ),
  },
  {
    id: "plonk-helped-once",
    fault: "helpers join only the first round of a PLONK proof",
    file: `${BUILT_IN}/helpers.ts`,
    before: 'port1.on("message"',
    after: 'port1.once("message"',
    killer: test(
      PLONK_AGREEMENT,
      "a helper thread computes the same commitments as the proving thread, in every round",
    ),
  },
  {
    id: "plonk-wire-unchecked",
    fault: "a wire's index outside the signals passes for a wrong witness",
    file: `${PLONK}/key.ts`,
    before: "signal >= signals",
    after: "signal > signals",
    killer: DAMAGED_KEY,
  },
  {
    id: "plonk-addition-unchecked",
    fault: "an addition may read a signal that is not computed yet",
    file: `${PLONK}/key.ts`,
    before: ">= witnessSize + i",
    after: "> witnessSize + i",
    killer: DAMAGED_KEY,
  },
  {
    id: "plonk-coefficients-unchecked",
    fault: "a damaged polynomial of a key passes for a wrong witness",
    file: `${PLONK}/key.ts`,
    before: "!hasRightSum(words, n)",
    after: "false",
    killer: DAMAGED_KEY,
  },
  {
    id: "invalid-proof-leaves-thread",
    fault: "the built-in prover delivers a proof that reveals a wrong witness",
    file: `${BUILT_IN}/checked.ts`,
    before: "return isValid(header, made) ?",
    after: "return true ?",
    killer: test(PLONK_GUARDS, "the built-in prover returns nothing for a wrong witness"),
  },
  {
    id: "plonk-fallback-unverified",
    fault: "an invalid PLONK proof of snarkjs is delivered, and counts as a fault of the built-in prover",
    file: "worker-sim/prover/thread/main.ts",
    before: 'protocol !== "fflonk"',
    after: 'protocol === "groth16"',
    killer: test(PLONK_GUARDS, "an invalid proof from snarkjs doesn't leave its thread"),
  },
  {
    id: "plonk-without-signals-crashes",
    fault: "a wrong witness for a PLONK key without public signals counts as a fault of the machine",
    file: "worker-sim/prover/thread/main.ts",
    before: "nPublic === 0",
    after: "false",
    killer: test(
      PLONK_GUARDS,
      "snarkjs's crash on a wrong witness without public signals is blamed on the task",
    ),
  },
  {
    id: "plonk-reserved-as-groth16",
    fault: "a PLONK proof takes ten times its reservation",
    file: "worker-sim/prover/memory-estimate.ts",
    before: "PLONK_PROOF_BYTES_PER_GATE * domain",
    after: "BYTES_PER_DOMAIN_ELEMENT * domain",
    killer: test(PLONK_GUARDS, "the memory reservation covers what a small proof allocates"),
  },
  {
    id: "snarkjs-files-stay-open",
    fault: "on Node 26, a wrong PLONK witness crashes the thread during a later task",
    file: "worker-sim/prover/thread/snarkjs.ts",
    before: "opened.push(file);",
    after: "",
    killer: test(PLONK_GUARDS, "snarkjs leaves no file open after a wrong witness"),
  },
  {
    id: "helper-keeps-large-proofs",
    fault: "busy helpers keep the buffers of every proof, and the pool exceeds MEMORY_GB",
    file: `${BUILT_IN}/helpers.ts`,
    before: "else collect();",
    after: "",
    killer: test(GARBAGE, "a helper releases a large proof's witness immediately"),
  },
  {
    id: "idle-helper-keeps-witness",
    fault: "an idle helper keeps a witness indefinitely",
    file: `${BUILT_IN}/helpers.ts`,
    before: "setTimeout(collect, GARBAGE_AGE_MAX_MS)",
    after: "setTimeout(() => {}, GARBAGE_AGE_MAX_MS)",
    killer: test(GARBAGE, "a helper releases a small proof's witness after a delay"),
  },
];

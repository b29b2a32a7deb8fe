/** Faults in the worker pool. */
import { type Mutation, test } from "../mutation.ts";

const DELIVERY = "test/worker-sim/delivery.test.ts";

export const pool: readonly Mutation[] = [
  {
    id: "proof-thrown-away",
    fault: "after an outage of more than 30 s, finished proofs are thrown away and made again",
    file: "worker-sim/pool/delivery/delivery.ts",
    before:
      'if (!(error instanceof ClientError) || afterRefusal(error.code, true) !== "repeat") throw error;',
    after: "if (error instanceof Error) throw error;",
    killer: test(DELIVERY, "finished proofs are delivered when an outage is over"),
  },
  {
    id: "final-answer-repeated",
    fault: "a proof that was refused is delivered again and again",
    file: "worker-sim/pool/decisions.ts",
    before: '  "proof-invalid",\n',
    after: "",
    killer: test("test/worker-sim/delivery.test.ts", "%s is final and not retried"),
  },
  {
    id: "spool-to-other-cluster",
    fault: "a pool sends a spooled proof to another cluster, and drops it after the refusal",
    file: "worker-sim/pool/delivery/delivery.ts",
    before: "if (result.foreign && !isKnown(await probeLease(sender, result))) return false;",
    after: "",
    killer: test(
      "test/worker-sim/spool.test.ts",
      "a result is removed only when its own cluster responds, and is never sent to another cluster",
    ),
  },
  {
    id: "cgroup-ignored",
    fault: "a pool in a container starts as many proofs as fit the memory of the host",
    file: "worker-sim/machine/admission-control.ts",
    before: "process.constrainedMemory() || Infinity",
    after: "Infinity",
    killer: test("test/worker-sim/admission-control.test.ts", "the cgroup's memory limit is respected"),
  },
  {
    id: "part-of-secret-shown",
    fault: "the end of a long input appears in the log and in the task's error",
    file: "worker-sim/pool/jobs/failure-message.ts",
    before: "Math.min(value.length, PIECE_LENGTH)",
    after: "value.length",
    killer: test("test/worker-sim/failure-message.test.ts", "redacts a secret that is %s"),
  },
  {
    id: "slots-exceeded",
    fault: "a pool holds more tasks than it has slots",
    file: "worker-sim/pool/jobs/jobs.ts",
    before: "if (this.free <= 0) return undefined;",
    after: "if (this.free < -10) return undefined;",
    killer: test("test/worker-sim/jobs.test.ts", "a pool takes no more leases than it has slots"),
  },
  {
    id: "proved-again",
    fault: "a task that was just finished is proved again",
    file: "worker-sim/pool/jobs/jobs.ts",
    before: "return this.#jobs.has(leaseId) || this.#finished.has(leaseId);",
    after: "return this.#jobs.has(leaseId);",
    killer: test(
      "test/worker-sim/jobs.test.ts",
      "a late pull response does not restore a lease that has ended",
    ),
  },
  {
    id: "finished-pile-up",
    fault: "a pool's memory grows with every task",
    file: "worker-sim/pool/jobs/jobs.ts",
    before: "if (this.#finished.size > FINISHED_LEASES_MAX && oldest !== undefined)",
    after: "if (this.#finished.size > 1_000 * FINISHED_LEASES_MAX && oldest !== undefined)",
    killer: test(
      "test/worker-sim/jobs.test.ts",
      "the history of finished leases is bounded, and drops the oldest first",
    ),
  },
  {
    id: "unfinished-at-100",
    fault: "a proof is shown as finished while it is being made",
    file: "worker-sim/pool/jobs/progress.ts",
    before: "const share = Math.min(runningMs / Math.max(typicalMs, 1), UNFINISHED_MAX);",
    after: "const share = Math.min(runningMs / Math.max(typicalMs, 1), 1);",
    killer: test(
      "test/worker-sim/progress.test.ts",
      "progress is the elapsed fraction of the usual proving time, rounded to two decimals and capped at 0.95",
    ),
  },
  {
    id: "progress-stuck-in-past",
    fault: "progress is always estimated from the duration of the first proof",
    file: "worker-sim/pool/jobs/progress.ts",
    before: "before + WEIGHT_OF_LATEST * (durationMs - before)",
    after: "before",
    killer: test("test/worker-sim/progress.test.ts", "the estimate follows changes in proving time"),
  },
  {
    id: "artifact-not-checked",
    fault: "a pool proves with a file of a circuit that is not the registered one",
    file: "worker-sim/artifacts/fetch-file.ts",
    before: "if (hash === sha256) return;",
    after: "if (hash) return;",
    killer: test(
      "test/worker-sim/artifacts/cache.test.ts",
      "a file that changed on the server is rejected, whether or not its length changed",
    ),
  },
  {
    id: "file-in-use-deleted",
    fault: "the cache deletes a file that another pool uses",
    file: "worker-sim/artifacts/eviction.ts",
    before: "...files.filter(isUnused)",
    after: "...files",
    killer: test(
      "test/worker-sim/artifacts/cache.test.ts",
      "a full cache evicts the least recently used file, but never a file that is in use",
    ),
  },
  {
    id: "redirect-to-this-machine",
    fault: "a public URL can redirect a pool to a service on its own machine",
    file: "worker-sim/artifacts/hosts.ts",
    before: "isLoopback(url.hostname) && isLoopback(registered.hostname)",
    after: "isLoopback(url.hostname)",
    killer: test(
      "test/worker-sim/artifacts/hosts.test.ts",
      "http is allowed only for loopback addresses, and a public URL cannot redirect to them",
    ),
  },
  {
    id: "reads-from-own-machine",
    fault: "a registered URL reaches services on the machine of a pool whose coordinator runs elsewhere",
    file: "worker-sim/artifacts/hosts.ts",
    before: "(local && loopback)",
    after: "(local)",
    killer: test(
      "test/worker-sim/artifacts/hosts.test.ts",
      "a registered URL can't reach services on the pool's machine if the cluster runs elsewhere",
    ),
  },
  {
    id: "reads-for-users-elsewhere",
    fault: "clients of a cluster can let a pool on one of its hosts read from services there",
    file: "worker-sim/pool/storage.ts",
    before: "allowsLoopback(urls, token)",
    after: "allowsLoopback(urls, undefined)",
    killer: test(
      "test/worker-sim/pool.test.ts",
      "a pool with a token doesn't download from loopback addresses, because remote users can choose the URLs",
    ),
  },
  {
    id: "command-left-running",
    fault: "a child process that left the process group of its command keeps running",
    file: "worker-sim/subprocess/run-command.ts",
    before: "  await killOrphansOf(mark);\n",
    after: "",
    killer: test(
      "test/worker-sim/commands/command-prover.test.ts",
      "a timeout kills all processes, even if they ignore SIGTERM or have left the process group",
    ),
  },
  {
    id: "timeout-excused",
    fault: 'a command that prints "out of memory" may time out for ever',
    file: "worker-sim/failures/blame.ts",
    before: 'if (code === "timed-out") return "task";',
    after: "",
    killer: test(
      "test/worker-sim/commands/time-limit.test.ts",
      "a timeout is never blamed on the machine, whatever the command printed",
    ),
  },
  {
    id: "threads-fill-memory",
    fault: "the default threads of a small container leave no memory for proofs",
    file: "worker-sim/prover/memory-estimate.ts",
    before: "Math.floor(budget / THREAD_BYTES)",
    after: "Infinity",
    killer: test(
      "test/worker-sim/default-threads.unit.test.ts",
      "the default thread count leaves most of the memory for proofs, on machines of all sizes",
    ),
  },
  {
    id: "restore-supersedes",
    fault: "a pool takes its own record in a backup for a successor, and exits",
    file: "worker-sim/pool/worker/session.ts",
    before: "if (!isRestored) throw",
    after: "throw",
    killer: test(
      "test/simulated-fleet/incidents.test.ts",
      "a pool that has restarted since the backup delivers its running proof to the restored cluster",
    ),
  },
  {
    id: "gpu-shared",
    fault: "all proofs of a pool run on its first GPU",
    file: "worker-sim/commands/slots.ts",
    before: "const [slot] = free.splice(bestFor(circuit), 1);",
    after: "const slot = free[bestFor(circuit)];",
    killer: test(
      "test/worker-sim/commands/command-prover.test.ts",
      "a GPU runs one proof at a time, and the command sees only its own GPU",
    ),
  },
  {
    id: "gpu-shared-by-pools",
    fault: "two pools of one machine use a GPU at the same time",
    file: "worker-sim/machine/locks.ts",
    before: "resolve(undefined)",
    after: "resolve(() => {})",
    killer: test(
      "test/worker-sim/commands/command-prover.test.ts",
      "a GPU runs one proof at a time, and the command sees only its own GPU",
    ),
  },
];

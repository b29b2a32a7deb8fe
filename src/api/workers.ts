/** Schemas for workers and leases. */

import * as z from "zod";
import { boundedRecord } from "../proofs/systems/fields.ts";
import {
  FAILURE_CAUSES,
  LEASE_PERIODS_UNTIL_DEAD,
  LEASE_PHASES,
  LEASES_MAX,
} from "../state-machine/records.ts";
import { truncateMiddle } from "../state-machine/truncate.ts";
import type * as shown from "../state-machine/views.ts";
import { CALCULATOR_DIGITS } from "./constants.ts";
import { errorCode } from "./error-codes.ts";
import {
  ANY_OBJECT,
  consistencyParameter,
  identifier,
  limitParameter,
  listOf,
  type SchemasOf,
  time,
  waitSeconds,
  warnings,
  wordsParameter,
  workerCursorParameter,
} from "./fields.ts";
import { offeredFiles } from "./files.ts";
import { RECIPIENTS_MAX, recipient, sealed, storedRecipient } from "./sealed.ts";
import type { Repairs } from "./validation.ts";

const workerStates = ["active", "suspect", "dead"] as const;

const LABELS_MAX = 32;

const labels = boundedRecord(LABELS_MAX, "fields", z.record(z.string().min(1).max(64), z.string().max(256)));

const PROBLEMS_MAX = 16;
const NOTE_CHARACTERS_MAX = 300;

/**
 * A human-readable message. We truncate long ones, because rejecting the request would lose the message
 * entirely.
 */
const note = z.string().overwrite((text) => truncateMiddle(text, NOTE_CHARACTERS_MAX));

const problem = z.object({ circuit: identifier.optional(), reason: note }).meta({ id: "WorkerProblem" });

const CIRCUITS_MAX = 100;

const changeCosts = boundedRecord(CIRCUITS_MAX, "fields", z.record(identifier, z.number().min(0)))
  .optional()
  .describe(
    "For each circuit, how many milliseconds this worker would need to load its key and files. The scheduler uses this to switch the worker between circuits less often.",
  );

export const registration = z.object({
  worker_id: identifier,
  boot_id: identifier.describe(
    "Identifies the process. Use a new value on every start, which releases the previous process's leases.",
  ),
  max_concurrent_tasks: z.number().int().min(1).max(LEASES_MAX),
  circuits: z
    .array(z.object({ name: identifier, vk_hash: z.string().max(128) }))
    .max(CIRCUITS_MAX)
    .describe("The circuits that this worker supports, each with the hash of its verifying key."),
  labels: labels.default({}),
  capabilities: z
    .array(identifier)
    .max(16)
    .default([])
    .describe(
      "Optional protocol features that this worker supports. Tasks with files require `files`. `phases` means that heartbeats report each lease's `phase`.",
    ),
  recipients: z
    .array(recipient)
    .max(RECIPIENTS_MAX)
    .optional()
    .describe(
      "The public keys whose sealed tasks this worker can decrypt. They are recorded as capabilities, in the form of a task's `sealed_to`.",
    ),
  reads_parents: z
    .boolean()
    .optional()
    .describe(
      "The worker can fetch parents' results from `GET /api/v1/tasks/{task_id}/result`, so it can receive tasks that use `after`. This is recorded as the `after` capability.",
    ),
  prefetch: z
    .number()
    .int()
    .min(0)
    .max(LEASES_MAX)
    .optional()
    .describe(
      "How many of the `max_concurrent_tasks` slots are for prefetched tasks, which wait for a running proof to finish. Requires the `phases` capability.",
    ),
  problems: z
    .array(problem)
    .max(PROBLEMS_MAX)
    .optional()
    .describe(
      "Why this machine cannot accept tasks, either at all or for a specific circuit. Omit the affected circuits from `circuits`.",
    ),
});
export type Registration = z.input<typeof registration>;

const startAdvice = {
  ahead_of: z
    .string()
    .optional()
    .describe("For a worker that prefetches: start this task before the given lease and all later ones."),
  halted: z
    .literal(true)
    .optional()
    .describe(
      "With the `phases` capability: the circuit is paused, or the worker is draining. Release the lease unless proving has started.",
    ),
};

/** A task leased to a worker until `expires_at`. Only the lease holder receives the private input. */
const leaseOffer = z
  .object({
    lease_id: z.string(),
    task_id: z.uuid(),
    attempt: z.number().int(),
    circuit: z.string(),
    input: z
      .record(z.string(), z.unknown())
      .describe("The input as submitted. Its numbers may exceed the precision of a double."),
    files: offeredFiles.optional().describe("Sent only to workers with the `files` capability."),
    sealed: z
      .object({
        ...sealed.shape,
        recipient: storedRecipient.describe(
          "The task's `sealed_to`, which identifies the key to decrypt with.",
        ),
      })
      .optional()
      .describe("Sent only to workers that registered the task's recipient."),
    expect: z
      .unknown()
      .optional()
      .describe(
        "For a zkVM, the condition on the public values: `{sha256}` or `{prefix}`, as `0x`-prefixed hex. For a sealed task, `expect` exactly as submitted.",
      ),
    after: z
      .record(z.string(), z.uuid())
      .optional()
      .describe(
        "The IDs of the task's parents, by name. Each parent's result is an additional input file with that name. Sent only to workers with `reads_parents`.",
      ),
    public_inputs: z
      .array(z.string().nullable())
      .describe("The public inputs that the proof must have. An input is null if the prover determines it."),
    context: z
      .string()
      .optional()
      .describe("For a registered circuit with a context signal, the value of that signal."),
    expires_at: time.describe("The lease expires at this time unless a heartbeat renews it."),
    calculators: z
      .array(z.string())
      .optional()
      .describe(
        "Fingerprints of the native witness calculators that have led to accepted proofs for this circuit.",
      ),
    proved_before: z
      .boolean()
      .optional()
      .describe("True if the cluster has recorded a proving time for this registered circuit."),
    ...startAdvice,
    max_runtime_ms: z.int().optional(),
  })
  .meta({ id: "LeaseOffer" });
export type LeaseOffer = z.output<typeof leaseOffer>;

export const registered = z.object({
  worker_id: z.string(),
  lease_ms: z.number().describe("Length of a lease period."),
  heartbeat_interval_ms: z.number().describe("Recommended interval between heartbeats."),
  circuits: z
    .array(z.string())
    .describe("Circuits whose key hash is correct. The worker receives tasks only for these."),
  capabilities: z
    .array(z.string())
    .optional()
    .describe("The capabilities as recorded. Absent if there are none."),
  features: z
    .array(z.string())
    .optional()
    .describe(
      "Optional protocol features that the cluster supports, such as `phases`. Absent if there are none.",
    ),
  leases: z.array(leaseOffer),
  warnings: z.array(z.string()).optional().describe("Reports why any circuit was not accepted."),
  request_id: z.string(),
});
export type Registered = z.output<typeof registered>;

export const pull = z.object({
  boot_id: identifier,
  max: z.number().int().min(1).max(LEASES_MAX).default(1).describe("Number of free slots."),
  wait: waitSeconds.default(0),
  change_ms: changeCosts,
});
export const hintParameters = z.object({ boot_id: identifier });
export const pulled = z
  .object({ leases: z.array(leaseOffer), request_id: z.string() })
  .meta({ id: "Leases" });
export type PullRequest = z.input<typeof pull>;

export const LOAD_ALLOWANCE_MS_MAX = 3_600_000;

const peakMemory = z
  .int()
  .min(0)
  .optional()
  .describe("The prover's peak memory use, which is shown with the attempt. Omit it for a sealed task.");

export const heartbeat = z.object({
  boot_id: identifier,
  leases: z
    .array(
      z.object({
        lease_id: z.string().max(128),
        progress: z
          .number()
          .min(0)
          .max(1)
          .optional()
          .describe("Progress from 0 to 1. It is shown with the task."),
        phase: z
          .enum(LEASE_PHASES)
          .optional()
          .describe(
            "Requires the `phases` capability. `fetching`: a slot is free, and the files are downloading. `waiting`: all slots are busy, so the cluster may reassign the task, or hold back its start in favor of a more urgent one. `proving`: the time limit is running. `delivering`: the result is being sent, and no longer occupies a slot.",
          ),
        note: note.optional().describe("Why the task is still in this phase. It is shown with the task."),
        load_allowance_ms: z
          .int()
          .min(0)
          .max(LOAD_ALLOWANCE_MS_MAX)
          .optional()
          .describe(
            "With the `phases` capability, send this if the prover has to load its key first. It extends the attempt's time limit by this amount, and excludes the attempt from the circuit's usual proving time.",
          ),
      }),
    )
    .max(LEASES_MAX)
    .describe("All leases that the worker is working on."),
});
export type HeartbeatRequest = z.input<typeof heartbeat>;

export const heartbeatResponse = z.object({
  leases: z.array(
    z.object({
      lease_id: z.string(),
      directive: z
        .enum(["continue", "cancel", "lost"])
        .describe(
          "`cancel`: the task no longer needs a result. `lost`: stop proving, but deliver the result if it is already finished. Keep proving if a `lost` has a different `founding_id` than the last `continue` for this lease.",
        ),
      expires_at: time.optional(),
      max_runtime_ms: z
        .int()
        .optional()
        .describe("The current time limit, which changes if the circuit's limit does."),
      ...startAdvice,
    }),
  ),
  missing: z
    .array(z.string())
    .describe(
      "This worker's leases that the request didn't list, for example because a pull response was lost. They are not renewed.",
    ),
  founding_id: z
    .string()
    .optional()
    .describe(
      "Changes when the cluster is bootstrapped again for a restore. Store it with each lease that receives `continue`. A `lost` directive with a different value is not final, because the lease may still be imported.",
    ),
  warnings,
  request_id: z.string(),
});
export type HeartbeatResponse = z.output<typeof heartbeatResponse>;

export const completion = z.object({
  worker_id: identifier,
  // Accept any value here. A malformed proof must count as a failed attempt, so the schema must not reject
  // the request.
  proof: z
    .unknown()
    .nonoptional()
    .meta(ANY_OBJECT)
    .describe(
      "The proof in snarkjs format. Send `{proof, public_values}` for SP1, `{seal, journal}` for RISC Zero, and `{file_id, hold}` for the `external` and `sp1-compressed` systems.",
    ),
  public_inputs: z
    .unknown()
    .meta({ type: "array", items: { type: "string" } })
    .optional()
    .describe(
      "All public inputs, as decimal strings. Optional for a program, whose public inputs are derived from its proof.",
    ),
  duration_ms: z
    .number()
    .min(0)
    .optional()
    .describe("How long the proof took. It is shown with the attempt, as `proved_ms`."),
  calculator: z
    .string()
    .regex(new RegExp(`^[0-9a-f]{${CALCULATOR_DIGITS}}$`))
    .optional()
    .describe(
      "A fingerprint of the native program that calculated the witness. Later leases of the circuit list it in `calculators`.",
    ),
  peak_memory_bytes: peakMemory,
  next: z
    .object({
      max: z.number().int().min(0).max(LEASES_MAX),
      boot_id: identifier.optional(),
      change_ms: changeCosts,
    })
    .optional()
    .describe("Also pull up to `max` tasks. `boot_id` must be the value from the registration."),
});
export type CompletionRequest = z.input<typeof completion>;

export const completed = z.object({
  status: z.literal("completed"),
  task_id: z.uuid(),
  duplicate: z.literal(true).optional().describe("The same proof was already accepted."),
  accepted_late: z.literal(true).optional().describe("The lease had expired, but the task was still open."),
  leases: z.array(leaseOffer),
  warnings,
  request_id: z.string(),
});
export type Completed = z.output<typeof completed>;

const MESSAGE_CHARACTERS_MAX = 2_000;

export const failure = z.object({
  worker_id: identifier,
  error_code: identifier,
  message: z
    .string()
    .overwrite((text) => truncateMiddle(text, MESSAGE_CHARACTERS_MAX))
    .default("")
    .describe("Long messages are truncated in the middle. Don't include private inputs."),
  retryable: z.boolean().default(true),
  cause: z
    .enum(FAILURE_CAUSES)
    .optional()
    .describe(
      "What caused the failure. The default is `task`. `machine` and `transient` failures don't count toward `max_attempts`.",
    ),
  lacks: z
    .literal("memory")
    .optional()
    .describe(
      "Send this with the cause `machine` if the machine has too little memory for the task. The task then waits for a worker on which it hasn't failed.",
    ),
  wrong_prover: z
    .boolean()
    .optional()
    .describe(
      "Set this if a zkVM prover has the wrong program, version or mode. It affects only `troika_wrong_prover_proofs_total`.",
    ),
  peak_memory_bytes: peakMemory,
});
export type FailureRequest = z.input<typeof failure>;

const dropped = (): undefined => undefined;

function errorCodeLike(given: unknown): string {
  const text = typeof given === "string" || typeof given === "number" ? String(given) : "";
  const words = text.slice(0, 128).match(/[A-Za-z0-9][A-Za-z0-9._:-]*/g);
  return words?.join("-") ?? "unknown";
}

/**
 * Fixes or drops invalid values in nonessential fields, which are informational or only request more tasks.
 * Rejecting a heartbeat, completion or failure report over one of these could waste hours of proving.
 */
export const reportRepairs: Repairs = {
  progress: (given) => (typeof given === "number" ? Math.min(Math.max(given, 0), 1) : undefined),
  phase: dropped,
  note: dropped,
  load_allowance_ms: (given) =>
    typeof given === "number" && given > 0 ? Math.min(Math.ceil(given), LOAD_ALLOWANCE_MS_MAX) : undefined,
  duration_ms: dropped,
  calculator: dropped,
  peak_memory_bytes: dropped,
  next: dropped,
  error_code: errorCodeLike,
  message: dropped,
  cause: dropped,
  lacks: dropped,
  wrong_prover: dropped,
};

export const release = z.object({ worker_id: identifier });

export const draining = z.object({
  worker_id: z.string(),
  draining: z.literal(true),
  request_id: z.string(),
});

export const leaseEnded = z
  .object({
    task_id: z.uuid(),
    status: z.string(),
    warnings,
    request_id: z.string(),
  })
  .meta({ id: "LeaseEnded" });
export type LeaseEnded = z.output<typeof leaseEnded>;

export const workerView = z
  .object({
    worker_id: z.string(),
    state: z
      .enum(workerStates)
      .describe(
        `\`suspect\`: no heartbeat for one lease period. \`dead\`: no heartbeat for ${LEASE_PERIODS_UNTIL_DEAD} lease periods, so its leases were released.`,
      ),
    draining: z.boolean(),
    max_concurrent_tasks: z.int(),
    circuits: z.array(z.string()),
    labels: z
      .record(z.string(), z.string())
      .describe("With `other_owner`, contains only the `pool_id` with which `worker_id` starts."),
    other_owner: z
      .literal(true)
      .optional()
      .describe("Another token registered the worker, so this one can't change it."),
    capabilities: z.array(z.string()).optional().describe("Absent if there are none."),
    registered_at: time,
    leases: z.array(z.string()),
    granted: z.number().describe("Leases that the worker has received so far."),
    completed: z.number().describe("Leases that ended with an accepted proof."),
    failed: z
      .number()
      .describe("Leases that ended in a failure, an invalid proof, a timeout or the loss of the worker."),
    progress: z
      .record(z.string(), z.number())
      .optional()
      .describe(
        "Progress of each lease from 0 to 1, if the worker reports it. Available only from the leader.",
      ),
    heard_ms_ago: z
      .number()
      .optional()
      .describe(
        "Time since the worker was last heard from. Available only from the leader, and absent for a dead worker.",
      ),
    failing: z
      .object({
        failures: z.number(),
        final_errors: z.number().optional(),
        blames: z.enum(["input", "circuit"]).optional(),
        task_id: z.string().optional(),
        error: z.string().optional(),
        error_code: errorCode,
      })
      .optional()
      .describe(
        "Present if the machine appears to be broken. Counts the failed attempts since its last accepted proof. `final_errors` is how many of those failed their task permanently; the other tasks are waiting for a repair. `blames` is present if the last failure was due to an input or a circuit, and not to the machine. The last task and its error are omitted if your token cannot read them.",
      ),
    paused: z
      .object({ until: time, reason: z.string() })
      .optional()
      .describe(
        "The worker keeps failing tasks. Before the time in `until`, it receives no task that has already failed twice.",
      ),
    prefetch: z
      .int()
      .optional()
      .describe("How many of the `max_concurrent_tasks` slots are for prefetching instead of proving."),
    problems: z
      .array(problem)
      .optional()
      .describe("Why the machine cannot accept tasks, either at all or for a specific circuit."),
  } satisfies SchemasOf<shown.WorkerView, "v" | "leases_granted" | "leases_completed" | "leases_failed">)
  .meta({ id: "Worker" });
export type WorkerView = z.output<typeof workerView>;

export const workerResponse = workerView.extend({ request_id: z.string() }).meta({ id: "WorkerAnswer" });
export const workerList = listOf(workerView).meta({ id: "WorkerList" });

export const workerParameters = z.object({ consistency: consistencyParameter });

export const workerListParameters = z.object({
  consistency: consistencyParameter,
  state: wordsParameter(workerStates).optional().describe("One or more states, separated by commas."),
  circuit: identifier.optional().describe("A circuit that the worker supports."),
  limit: limitParameter.optional(),
  cursor: workerCursorParameter.optional(),
});

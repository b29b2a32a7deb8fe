/** Schemas for the overview, which describes the replicas, the queue and the workers in a single response. */
import * as z from "zod";
import { time } from "./fields.ts";
import type { Finding, FindingCode } from "./findings/finding.ts";
import { taskStatus } from "./tasks.ts";

const count = z.number();
const index = z.number();

const problemFields = {
  problem: z
    .string()
    .describe(
      "Code of the problem, for example `replica-unreachable`, `replica-stopped`, `storage-lost` or `version-unknown`.",
    ),
  detail: z.string().describe("The problem in one sentence."),
};

const responsiveReplica = z.object({
  node_id: z.string(),
  version: z
    .string()
    .optional()
    .describe(
      "The release that the replica runs. Absent during an upgrade from a release that doesn't report it.",
    ),
  address: z
    .string()
    .optional()
    .describe(
      "Where the other replicas reach this one: the URL of a [host](hosts.md), or the name of a binding. Absent if all replicas run in a single Worker.",
    ),
  certificate_expires: time.optional().describe("When the host's certificate expires."),
  certificate_file: z
    .string()
    .optional()
    .describe("The certificate that expires then, such as `tls/public.pem`."),
  answered_ms: z.number().describe("How long the replica took to respond to the router."),
  role: z
    .enum(["leader", "follower", "candidate", "learner"])
    .describe("A `candidate` is requesting votes. A `learner` receives all entries but doesn't vote."),
  term: z.number(),
  follows: z.string().optional().describe("The leader that this replica follows."),
  heard_ms_ago: z
    .number()
    .optional()
    .describe("Time since the last message between this replica and the leader. Absent for the leader."),
  first: index.describe("Index of the first log entry that is still stored."),
  checkpoint: index.describe("Index of the last log entry in the checkpoint; 0 without a checkpoint."),
  commit: index.describe("Index of the last log entry that the replica knows to be committed."),
  applied: index.describe("Index of the last log entry that the replica has applied."),
  last: index.describe("Index of the last log entry that the replica has stored."),
  partition_state: z.enum(["healthy", "recovering", "partitioned"]),
  asleep: z.boolean().describe("The replica is idle: it sends no messages until the next request."),
  region: z.string().optional().describe("The location hint given to Cloudflare."),
  database_bytes: z.number(),
  fault: z
    .object({
      isolated: z.boolean().describe("The replica cannot communicate with other replicas."),
      delay_ms: z.int().describe("Delay of each message to another replica."),
      drop_rate: z.number().describe("Fraction of messages to other replicas that are dropped."),
    })
    .optional()
    .describe("The injected fault that is currently active. Only with `FAULTS=on`."),
  problem: problemFields.problem.optional(),
  detail: z.string().optional().describe("Why the replica currently cannot commit writes."),
});
export type AnsweringReplica = z.output<typeof responsiveReplica>;

const unresponsiveReplica = z.object({
  node_id: z.string(),
  address: responsiveReplica.shape.address,
  ...problemFields,
  mismatch: z
    .enum(["certificate-expired", "wrong-key"])
    .optional()
    .describe("Present if the host is running, but it and the router can't authenticate each other."),
});

const replicaOverview = z
  .union([responsiveReplica, unresponsiveReplica])
  .describe(
    "For a replica that doesn't respond or isn't participating in the cluster, only `node_id`, `address`, `problem`, `detail` and `mismatch` are present.",
  );
/** One replica's status. Use `"role" in replica` to check whether it responded. */
export type ReplicaOverview = z.output<typeof replicaOverview>;

const circuitOverview = z.object({
  waiting: count.describe("Tasks waiting for a worker, including delayed tasks."),
  delayed: count.optional().describe("How many of these tasks aren't due yet. Absent if there are none."),
  waiting_since: time
    .optional()
    .describe("When the oldest waiting task started waiting, excluding any delay."),
  unmatched: count
    .optional()
    .describe(
      "Waiting tasks that require labels or capabilities that none of the circuit's workers has. Absent if there are none.",
    ),
  paused: z.literal(true).optional().describe("Tasks are accepted, but not handed out."),
  leased: count.describe("Tasks that a worker has."),
  provers: count.describe("Workers that accept this circuit and are neither dead nor draining."),
  slots: count.describe(
    "Task slots of these workers. A worker that supports several circuits is counted for each.",
  ),
  unable_pools: count
    .optional()
    .describe(
      "Connected pools that report a problem which keeps them from proving this circuit. Absent if there are none, or if no task is waiting.",
    ),
  draining_pools: count
    .optional()
    .describe(
      "Pools that would accept the waiting tasks if they weren't draining. Absent if there are none.",
    ),
  lost_pools: count
    .optional()
    .describe(
      "Pools that accepted this circuit until they were lost. Absent if there are none, or if no task is waiting.",
    ),
  finish_ms: count
    .optional()
    .describe(
      "Estimated time for these slots to finish the running and due tasks, assuming that no other circuit uses them. Absent if there are no such tasks, no workers or no proofs yet, or if `repair` is present.",
    ),
  repair: z
    .object({ worker_id: z.string(), error: z.string().optional() })
    .optional()
    .describe(
      "Present if all of the circuit's workers appear to be broken. Shows one of them, with one line of its last error. A prover that is limited to some circuits, or subject to `TENANTS=separate`, sees the ID `hidden` and no error.",
    ),
});
export type CircuitOverview = z.output<typeof circuitOverview>;

export const degraded = z
  .string()
  .optional()
  .describe(
    "Why the cluster cannot tolerate another failure, and what to do about it, for example `coordinator-3 is a learner: promote it`. Absent if it can tolerate one, if it has no quorum, or if `REPLICAS=1`.",
  );

export const refusals = z
  .array(z.string())
  .optional()
  .describe(
    "Persistent conditions that cause new tasks to be rejected, such as a full backlog. Absent if there are none.",
  );

export const fileStoreError = z
  .string()
  .optional()
  .describe(
    "Why files cannot be stored or read: uploads or reads keep failing, or a host cannot use its store.",
  );

export const operationStoreError = z
  .string()
  .optional()
  .describe(
    "Present if new operations fail because their store is full. `warnings` has the same text. Until an upgrade is finalized, only `warnings` reports this.",
  );

const finding: z.ZodType<Finding> = z
  .object({
    // This isn't an enumeration, because a later release may add codes.
    code: z
      .string()
      .describe(
        "The finding's [stable code](reference/health.md#what-needs-attention).",
      ) as z.ZodType<FindingCode>,
    urgent: z.boolean().describe("Whether somebody must act."),
    subject: z.string().describe("The name of a replica, circuit, worker or setting, or else `cluster`."),
    title: z.string().describe("One line for people. Its wording can change."),
    details: z.array(z.string()),
  })
  .meta({ id: "Finding" });

export const overview = z
  .object({
    now: time.describe("The router's clock."),
    version: z.string().describe("Version of the router."),
    cluster_id: z.string(),
    findings: z.array(finding).describe("What needs attention, starting with the urgent findings."),
    sees_all: z
      .boolean()
      .describe(
        "Whether the token sees all tasks and workers, and the totals. A separate tenant and a token that is limited to some circuits don't.",
      ),
    source: z
      .string()
      .optional()
      .describe(
        "The replica that supplied the cluster's state: the leader or, if there is none, the replica that has applied the most log entries. If no replica responded, this and all other optional fields are absent.",
      ),
    applied_index: index.optional().describe("Index of the last log entry that `source` has applied."),
    applied_at: time.optional().describe("Time of that log entry. Absent before the first one."),
    leader: z.string().optional().describe("Absent if no leader is known, or if it doesn't respond."),
    leader_since: time
      .optional()
      .describe("When the leader was elected. Absent if the leader has restarted since."),
    term: z.number().optional(),
    asleep: z.boolean().describe("The cluster is idle. The next request that needs it wakes it."),
    voters: count.optional().describe("Number of voting replicas."),
    quorum: count.optional().describe("Number of voters that must store a log entry."),
    failures_tolerated_now: z
      .number()
      .optional()
      .describe(
        "How many more replicas can fail. Negative without a quorum, and absent if that is unknown, as during an election.",
      ),
    degraded,
    refusals,
    file_store_error: fileStoreError,
    operation_store_error: operationStoreError,
    last_backup_at: time.optional().describe("When the last known backup succeeded."),
    warnings: z.array(z.string()),
    unresponsive: z
      .record(z.string(), z.string())
      .optional()
      .describe(
        "Maps each replica that has stopped responding to the text that `warnings` uses to report it.",
      ),
    replicas: z.array(replicaOverview),
    tasks: z
      .record(taskStatus, count)
      .optional()
      .describe(
        "Task counts by status. Finished tasks are counted since the cluster was bootstrapped. With `TENANTS=separate`, only operators see `tasks` and `backlog`, and only operators and provers see `circuits`.",
      ),
    backlog: z
      .object({ tasks: count, bytes: z.int().describe("Size of the inputs of these tasks.") })
      .optional()
      .describe("Tasks that haven't finished."),
    operations: z
      .object({ count: z.int(), count_max: z.int(), bytes: z.int(), bytes_max: z.int() })
      .optional()
      .describe(
        "The number of stored operations, the size of their payloads, and the limits for both. Expired and deleted operations count until they are removed. Visible to those who see `tasks`.",
      ),
    circuits: z
      .record(z.string(), circuitOverview)
      .optional()
      .describe("The circuits that have open tasks or workers, or are paused, by name."),
    circuits_omitted: count
      .optional()
      .describe(
        "Number of circuits omitted from `circuits` because there are too many. For a prover that is limited to some circuits, or with `TENANTS=separate`, the value is 1 if omitted circuits may have tasks, and is otherwise absent.",
      ),
    workers: z.object({ total: count, active: count, suspect: count, dead: count }).optional(),
    failing_workers: z
      .array(
        z.object({
          worker_id: z.string(),
          failures: count.describe("Number of failed tasks that led to this."),
        }),
      )
      .optional()
      .describe(
        "Workers that have failed at least ten consecutive attempts, including those with final errors, with no accepted proof or restart since. Omits those whose errors are due to invalid inputs or a failing circuit. Lists up to ten, with the most failures first. With `TENANTS=separate`, only operators see them.",
      ),
    failing_circuits: z
      .array(z.string())
      .optional()
      .describe(
        "Registered circuits whose `wasm` and `zkey` do not match, or [whose tasks keep failing](reference/health.md#failing-circuits). Visible to those who see `tasks`.",
      ),
    capacity: z
      .object({ total: count, used: count, available: count })
      .optional()
      .describe("Lease slots of all workers that are not dead, including prefetch slots."),
    fleet: z
      .object({
        pools: count.describe("Pools with an active worker. A custom worker counts as one pool."),
        draining_pools: count.optional().describe("How many of `pools` are draining. Absent if none is."),
        lost_pools: count.optional().describe("Pools whose workers are all dead. Absent if there are none."),
        slots: count.describe(
          "How many proofs the workers can compute concurrently, excluding dead workers.",
        ),
        busy: count.describe("Slots in use."),
      })
      .optional(),
    request_id: z.string(),
  })
  .meta({ id: "Overview" });
export type Overview = z.output<typeof overview>;
/** The part of the overview from which its findings are derived. */
export type OverviewFacts = Omit<Overview, "findings" | "warnings" | "request_id">;

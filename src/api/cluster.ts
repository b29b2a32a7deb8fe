/** Schemas for health, status, circuits and faults. */

import * as z from "zod";
import { ROLES } from "../config/tokens.ts";
import { SIGNALS_MAX } from "../proofs/inputs/bounds.ts";
import { ANY_OBJECT, warnings } from "./fields.ts";

/** Replicas add further fields after these. */
export const health = z
  .looseObject({
    status: z.enum(["healthy", "degraded", "unhealthy"]),
    coordinator_id: z.string(),
    host: z
      .string()
      .optional()
      .describe("The replica name of the host that received this request. Absent on Cloudflare."),
    raft: z.looseObject({
      state: z.enum(["Leader", "Follower", "Candidate"]),
      is_leader: z.boolean(),
      leader_address: z.string(),
      node_id: z.string(),
      term: z.number(),
      founding_id: z
        .string()
        .optional()
        .describe("The same on all replicas of a cluster. Absent before the cluster is bootstrapped."),
      rules: z
        .number()
        .optional()
        .describe("The newest state machine version that the cluster uses until an upgrade is finalized."),
    }),
    workers: z.object({ total: z.number(), active: z.number(), suspect: z.number(), dead: z.number() }),
    capacity: z.object({ total: z.number(), used: z.number(), available: z.number() }),
    scheduler: z.object({
      tasks_assigned: z.number(),
      assignments_failed: z.number(),
      poll_cycles: z.number(),
    }),
  })
  .meta({ id: "Health" });
export type Health = z.output<typeof health>;

export const status = z
  .looseObject({
    node_id: z.string(),
    is_leader: z.boolean(),
    current_leader: z.string().nullish(),
    current_term: z.number(),
    event_count: z.number(),
    commit_index: z.number(),
    applied_index: z.number(),
    first_log_index: z.number(),
    last_log_index: z.number(),
    checkpoint_index: z.number().describe("Log index of the last checkpoint; 0 before the first one."),
    log_size: z.number(),
    partition_state: z.enum(["healthy", "recovering", "partitioned"]),
    deployment: z.string().optional().describe("ID of the rolling deployment whose code the replica runs."),
    versions: z
      .object({ tables: z.number(), log: z.number(), messages: z.number(), rules: z.number() })
      .describe(
        "Versions of the storage schema, the log entries, the messages between replicas and the state machine (`rules`). A new state machine version takes effect only when all replicas support it.",
      ),
  })
  .meta({ id: "Status" });
export type Status = z.output<typeof status>;

export const verdict = z.object({
  valid: z.boolean(),
  reason: z.string().optional().describe("Why the proof is invalid."),
  warnings,
  request_id: z.string(),
});
export type Verified = z.output<typeof verdict>;

/** What a token may do, and what this deployment allows. */
export const session = z
  .object({
    token: z.string().describe("Name of the token; `-` if no tokens are configured."),
    role: z
      .enum(ROLES)
      .optional()
      .describe(
        "Role of the token. Absent if no tokens are configured, in which case every request is allowed.",
      ),
    circuits: z
      .array(z.string())
      .optional()
      .describe("The token is limited to circuits that match these patterns. Absent if it has no limit."),
    stored: z
      .literal(true)
      .optional()
      .describe(
        "The token is stored in the cluster instead of in `TROIKA_TOKENS`, so it can change nothing without a quorum.",
      ),
    faults: z.boolean().describe("Faults can be injected, because `FAULTS=on` is set."),
    version: z.string(),
    request_id: z.string(),
  })
  .meta({ id: "Session" });
export type Session = z.output<typeof session>;

export const service = z.object({
  service: z.literal("troika"),
  version: z.string(),
  endpoints: z.array(z.string()),
  request_id: z.string(),
});
export type Service = z.output<typeof service>;
export const alive = z.object({ status: z.literal("alive"), request_id: z.string() });
export const readiness = z.object({
  ready: z.literal(true),
  leader: z.string(),
  term: z.number(),
  request_id: z.string(),
});

export const proofCheck = z.object({
  circuit: z.string(),
  proof: z.unknown().meta(ANY_OBJECT),
  public_inputs: z
    .array(z.string(), { error: "must be a list of decimal strings" })
    .max(SIGNALS_MAX, { error: `must have at most ${SIGNALS_MAX} items` })
    .optional()
    .describe("Optional for a program, whose public inputs are derived from its proof."),
});
export type ProofCheck = z.input<typeof proofCheck>;

const faultActions = ["stop", "start", "isolate", "heal", "reset", "degrade"] as const;
export type FaultAction = (typeof faultActions)[number];

export const fault = z
  .object({
    action: z
      .enum(faultActions)
      .describe(
        "`stop`: the replica rejects all requests until `start`. `isolate`: the replica cannot communicate with other replicas until `heal`. `reset`: the replica restarts and loses its in-memory state. `degrade`: messages to other replicas are delayed or dropped.",
      ),
    delay_ms: z
      .number()
      .int()
      .min(0)
      .max(60_000)
      .optional()
      .describe("For `degrade`: delay of each message to another replica."),
    drop_rate: z
      .number()
      .min(0)
      .max(1)
      .optional()
      .describe("For `degrade`: fraction of messages to other replicas that are dropped."),
  })
  .refine(({ action, delay_ms, drop_rate }) => action === "degrade" || !(delay_ms || drop_rate), {
    path: ["action"],
    error: "must be degrade to use delay_ms or drop_rate",
  });
export type Fault = z.input<typeof fault>;

export const faultResponse = z.object({
  success: z.literal(true),
  replica: z.string(),
  action: z.enum(faultActions),
  state: z.unknown().describe("The faults currently active on the replica."),
  request_id: z.string(),
});

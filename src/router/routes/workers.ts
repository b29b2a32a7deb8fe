/** Workers: registration, pulling tasks, heartbeats, draining and removal. */

import { LIST_LIMIT_MAX } from "../../api/fields.ts";
import type { Result } from "../../api/problem.ts";
import { problem } from "../../api/problem.ts";
import { renderWorker, withoutUndefined } from "../../api/render.ts";
import { storedForm } from "../../api/sealed.ts";
import {
  draining,
  heartbeat,
  heartbeatResponse,
  hintParameters,
  pull,
  pulled,
  registered,
  registration,
  reportRepairs,
  workerList,
  workerListParameters,
  workerParameters,
  workerResponse,
} from "../../api/workers.ts";
import { circuitsOf } from "../../proofs/built-in/index.ts";
import { PARENTS_CAPABILITY } from "../../state-machine/graph-records.ts";
import { mayUseCircuit } from "../../state-machine/owners.ts";
import { circuitsNamed, type TaskCircuit } from "../circuits/lookup.ts";
import { circuitProblem } from "../middleware/authorization.ts";
import { json, NO_CONTENT } from "../reply.ts";
import { ITEM_BYTES_MAX } from "../request/request-body.ts";
import { WARNINGS_MAX } from "../request/warnings.ts";
import { createRoute, READ_HEADERS, READ_PROBLEMS, type Route, WRITE_PROBLEMS } from "../route.ts";
import { renderAndCacheLeases } from "./render-leases.ts";
import { outcomeOf, propose, readHeaders, refusal } from "./requests.ts";

const HEARTBEATS_PER_LEASE = 3;

function reasonLeftOut(vkHash: string | undefined, circuit: Result<TaskCircuit> | undefined): string {
  if (vkHash) return `the worker's vk_hash differs from the cluster's, which is ${vkHash}`;
  if (circuit?.ok === false && circuit.problem.code !== "circuit-unknown") return circuit.problem.detail;
  const capability = circuit?.ok && circuit.value.capability;
  return capability ? `the worker's capabilities don't include "${capability}"` : "there is no such circuit";
}

export const workerRoutes: readonly Route[] = [
  createRoute({
    method: "POST",
    path: "/api/v1/workers",
    access: "prover",
    limit: "filtered",
    operationId: "registerWorker",
    tag: "Provers",
    summary: "Register a worker",
    description:
      "Registering with a new `boot_id` replaces the previous process and releases its leases. A `worker_id` that was registered with another token is rejected.\n\n" +
      "The worker receives tasks for a circuit only if its `vk_hash` matches the cluster's and its `capabilities` include the proof system. Groth16 on BN254, `sp1` and `risc0` need no capability. The response lists the accepted circuits, and reports the others in `warnings`.",
    body: registration,
    responses: {
      201: { description: "The worker is new.", body: registered },
      200: { description: "The worker was already registered.", body: registered },
    },
    problems: ["not-owner", ...WRITE_PROBLEMS],
    handle: async (
      context,
      { body: { capabilities: announced, reads_parents, recipients = [], prefetch, problems, ...worker } },
    ) => {
      const capabilities = reads_parents ? [...new Set([...announced, PARENTS_CAPABILITY])] : announced;
      // Accept a circuit only if the worker's verifying key matches ours. Otherwise, its proofs would fail
      // verification.
      const known = circuitsOf(context.configuration);
      const names = worker.circuits.map(({ name }) => name).filter((name) => !known.has(name));
      const read =
        names.length === 0
          ? undefined
          : await context.cluster.read({ type: "circuit-keys", names, capabilities }, "linearizable");
      if (read?.ok === false) return read.problem;
      const registeredKeys = read?.value.result ?? {};
      const keyOf = (name: string) => known.get(name)?.vk_hash ?? registeredKeys[name];
      const shared = worker.circuits.filter(
        ({ name, vk_hash }) => keyOf(name) === vk_hash && mayUseCircuit(name, context.caller),
      );
      const circuits = [...new Set(shared.map(({ name }) => name))];
      const leftOut = worker.circuits.map(({ name }) => name).filter((name) => !circuits.includes(name));
      const ineligible = await circuitsNamed(
        context,
        new Set(leftOut.slice(0, WARNINGS_MAX).filter((name) => !keyOf(name))),
      );
      if (!ineligible.ok) return ineligible.problem;
      for (const name of leftOut)
        context.warnings.add(
          circuitProblem(name, context.caller)?.detail ??
            `the worker won't receive tasks for the circuit ${name}: ${reasonLeftOut(keyOf(name), ineligible.value.get(name))}`,
        );
      const traits = [...capabilities, ...recipients.map(storedForm)];
      const capabilitiesField = traits.length === 0 ? {} : { capabilities: traits };
      const prefetchField =
        prefetch && capabilities.includes("phases")
          ? { prefetch: Math.min(prefetch, worker.max_concurrent_tasks - 1) }
          : {};
      const problemsField = problems?.length ? { problems } : {};
      const registration = {
        type: "register-worker",
        worker: { ...worker, circuits, ...capabilitiesField, ...prefetchField, ...problemsField },
      } as const;
      const result = await propose(context, registration, "registered");
      if (!result.ok) return result.problem;
      const { created, leases, features } = result.value;
      const { lease_ms } = context.configuration;
      return json(context, created ? 201 : 200, {
        worker_id: worker.worker_id,
        lease_ms,
        heartbeat_interval_ms: Math.floor(lease_ms / HEARTBEATS_PER_LEASE),
        circuits,
        ...capabilitiesField,
        ...withoutUndefined({ features }),
        leases: renderAndCacheLeases(context, worker.worker_id, leases),
      });
    },
  }),
  createRoute({
    method: "GET",
    path: "/api/v1/workers",
    access: "any",
    limit: "filtered",
    operationId: "listWorkers",
    tag: "Provers",
    summary: "List workers in order of name",
    query: workerListParameters,
    responses: { 200: { description: "One page of workers.", body: workerList, headers: READ_HEADERS } },
    problems: READ_PROBLEMS,
    handle: async (context, { query }) => {
      const { consistency, limit = LIST_LIMIT_MAX, cursor, state: states, circuit } = query;
      const page = { type: "workers", limit, ...withoutUndefined({ cursor, states, circuit }) } as const;
      const read = await context.cluster.read(page, consistency);
      if (!read.ok) return read.problem;
      const { items, next_cursor } = read.value.result;
      const list = withoutUndefined({ items: items.map(renderWorker), next_cursor });
      return json(context, 200, list, readHeaders(read.value));
    },
  }),
  createRoute({
    method: "GET",
    path: "/api/v1/workers/:worker_id",
    access: "any",
    limit: "filtered",
    operationId: "getWorker",
    tag: "Provers",
    summary: "Get a worker",
    query: workerParameters,
    responses: { 200: { description: "The worker.", body: workerResponse, headers: READ_HEADERS } },
    problems: ["worker-unknown", ...READ_PROBLEMS],
    handle: async (context, { params: { worker_id }, query }) => {
      const read = await context.cluster.read({ type: "worker", worker_id }, query.consistency);
      if (!read.ok) return read.problem;
      const { result: worker } = read.value;
      if (worker === null) return problem("worker-unknown", `worker ${worker_id} is not registered`);
      return json(context, 200, renderWorker(worker), readHeaders(read.value));
    },
  }),
  createRoute({
    method: "DELETE",
    path: "/api/v1/workers/:worker_id",
    access: "prover",
    limit: "filtered",
    operationId: "removeWorker",
    tag: "Provers",
    summary: "Remove a worker",
    description: "The worker's leases are released, which doesn't count as a failed attempt for their tasks.",
    responses: { 204: { description: "The worker was removed." } },
    problems: ["worker-unknown", "not-owner", ...WRITE_PROBLEMS],
    handle: async (context, { params: { worker_id } }) => {
      const removed = await propose(context, { type: "remove-worker", worker_id }, "done");
      return removed.ok ? NO_CONTENT : removed.problem;
    },
  }),
  createRoute({
    method: "POST",
    path: "/api/v1/workers/:worker_id/pull",
    access: "prover",
    limit: "filtered",
    operationId: "pullLeases",
    tag: "Provers",
    summary: "Pull tasks",
    description:
      "Returns at most one lease per free slot. If a response is lost, the next pull returns the same leases. A worker can have one waiting pull per slot. If it sends more, the oldest returns 204.",
    body: pull,
    responses: {
      200: { description: "Leases, with the inputs of their tasks.", body: pulled },
      204: { description: "No task was available within `wait`." },
    },
    problems: ["worker-unknown", "not-owner", "boot-superseded", ...WRITE_PROBLEMS],
    handle: async (context, { params: { worker_id }, body: { boot_id, max, wait, change_ms } }) => {
      const waitMs = context.memory.sleepMs(Math.round(wait * 1_000));
      const commandId = crypto.randomUUID();
      const applied = await context.cluster.pull({
        command_id: commandId,
        worker_id,
        boot_id,
        max,
        wait_ms: waitMs,
        ...withoutUndefined({ change_ms }),
      });
      if (!applied.ok) return applied.problem;
      if (applied.value.type === "refused") return refusal(applied.value);
      const granted = outcomeOf(applied.value.outcome, "granted");
      if (!granted.ok) return granted.problem;
      const { leases } = granted.value;
      if (leases.length === 0) return NO_CONTENT;
      return json(context, 200, {
        leases: renderAndCacheLeases(context, worker_id, leases),
      });
    },
  }),
  createRoute({
    method: "GET",
    path: "/api/v1/workers/:worker_id/hints",
    access: "prover",
    limit: "filtered",
    operationId: "waitForHints",
    tag: "Provers",
    summary: "Receive a notification when there are tasks to pull",
    description:
      'Opens a WebSocket. The server sends `{"type":"work"}` as soon as a pull would return a lease, and doesn\'t send it again until the worker has pulled. It replies to `ping` with `pong`. If that takes three seconds, connect to another address.\n\n' +
      'The server sends `{"type":"over"}` before it closes the socket, for example after a leader change or when the worker is removed. In that case, reconnect and pull once. While the socket is open, a worker that holds no leases doesn\'t need to send heartbeats, which lets the cluster become idle.',
    query: hintParameters,
    responses: { 101: { description: "Messages as JSON text." } },
    problems: ["worker-unknown", "not-owner", "boot-superseded", "upgrade-required", "no-leader"],
    handle: async ({ request, cluster }, { params: { worker_id }, query: { boot_id } }) => {
      if (request.headers.get("upgrade")?.toLowerCase() !== "websocket") {
        const detail =
          "this route accepts only WebSocket connections; to long-poll instead, set wait in a pull request";
        return problem("upgrade-required", detail, { headers: { upgrade: "websocket" } });
      }
      const opened = await cluster.hints({ worker_id, boot_id });
      if (!opened.ok) return opened.problem;
      return opened.value instanceof Response ? opened.value : refusal(opened.value);
    },
  }),
  createRoute({
    method: "POST",
    path: "/api/v1/workers/:worker_id/heartbeat",
    access: "prover",
    limit: "filtered",
    operationId: "heartbeat",
    tag: "Provers",
    summary: "Extend leases",
    description:
      "List every lease that the worker is working on. Stop working on a lease if its directive is `cancel`. Also stop if it is `lost` and `founding_id` is the same as in the lease's last `continue`. A different `founding_id` indicates a restored cluster, which may still need the result.\n\n" +
      "After 404 `worker-unknown`, register again until the circuits are accepted, and keep listing the leases. They are resumed unless another worker has taken their tasks.\n\n" +
      "An invalid `progress`, `phase` or `note` doesn't fail the request. It is corrected or ignored, and reported in `warnings`.",
    body: heartbeat,
    repairs: reportRepairs,
    // Allow a large body, because a heartbeat can list a thousand leases, each with a note (for example, that
    // the store rejected its result).
    bodyBytesMax: ITEM_BYTES_MAX,
    responses: { 200: { description: "A directive for each lease.", body: heartbeatResponse } },
    problems: ["worker-unknown", "not-owner", "boot-superseded", ...WRITE_PROBLEMS],
    handle: async (context, { params: { worker_id }, body }) => {
      const leases = body.leases.map(withoutUndefined);
      const beat = await context.cluster.heartbeat({ worker_id, boot_id: body.boot_id, leases });
      if (!beat.ok) return beat.problem;
      if (beat.value.type === "refused") return refusal(beat.value);
      return json(context, 200, { ...beat.value.result, founding_id: beat.value.founding_id });
    },
  }),
  createRoute({
    method: "POST",
    path: "/api/v1/workers/:worker_id/drain",
    access: "prover",
    limit: "filtered",
    audited: true,
    operationId: "drainWorker",
    tag: "Provers",
    summary: "Stop assigning tasks to a worker",
    description: "Draining a pool's ID also drains the workers that run its commands.",
    responses: {
      200: { description: "The worker will finish the proofs that it has started.", body: draining },
    },
    problems: ["worker-unknown", "not-owner", ...WRITE_PROBLEMS],
    handle: async (context, { params: { worker_id } }) => {
      const drained = await propose(context, { type: "drain-worker", worker_id }, "done");
      return drained.ok ? json(context, 200, { worker_id, draining: true }) : drained.problem;
    },
  }),
];

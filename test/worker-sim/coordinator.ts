/**
 * An in-memory fake of the cluster's worker API. It serves tasks from a queue, and records what workers
 * report.
 */
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { ProofJob } from "../../worker-sim/contract/proof-job.ts";
import type { RegisteredCircuit } from "../../worker-sim/prover/downloads/registered-circuit.ts";

type Body = Readonly<Record<string, unknown>>;

export interface Coordinator {
  readonly url: string;
  /** What `GET /api/v1/circuits` lists. */
  readonly circuits: RegisteredCircuit[];
  /** Pending jobs. Each goes to the first worker that pulls and has registered its circuit. */
  readonly queue: ProofJob[];
  readonly registrations: Body[];
  /** The bodies of completion requests, keyed by task ID. */
  readonly completed: Map<string, Body>;
  readonly failed: Map<string, Body>;
  /** The progress values reported in heartbeats. */
  readonly progress: Set<unknown>;
  /** The IDs of canceled tasks. Heartbeat responses tell workers to stop proving them. */
  readonly cancelled: Set<string>;
  close(): Promise<void>;
}

export async function startCoordinator(): Promise<Coordinator> {
  const announced = new Map<string, readonly { readonly name: string }[]>();

  function pull(workerId: string): Body[] {
    const names = new Set(announced.get(workerId)?.map(({ name }) => name));
    const index = coordinator.queue.findIndex(({ circuit }) => names.has(circuit));
    const [job] = index < 0 ? [] : coordinator.queue.splice(index, 1);
    if (job === undefined) return [];
    const leaseId = `${job.task_id}.1`;
    return [
      { lease_id: leaseId, attempt: 1, public_inputs: [null], expires_at: new Date().toISOString(), ...job },
    ];
  }

  function respond(path: string, body: Body): unknown {
    const [, , , kind = "", id = "", action = ""] = path.split("/");
    // Return one circuit per page.
    if (kind.startsWith("circuits")) {
      const place = Number(new URLSearchParams(kind.split("?")[1]).get("cursor"));
      const next = place + 1 < coordinator.circuits.length ? { next_cursor: String(place + 1) } : {};
      return { items: coordinator.circuits.slice(place, place + 1), ...next };
    }
    if (kind === "workers" && id === "") {
      coordinator.registrations.push(body);
      announced.set(String(body.worker_id), body.circuits as { name: string }[]);
      const names = announced.get(String(body.worker_id))?.map(({ name }) => name);
      return { lease_ms: 5_000, heartbeat_interval_ms: 100, circuits: names, leases: [] };
    }
    if (action === "pull") return { leases: pull(id) };
    if (action === "heartbeat") {
      const leases = body.leases as { lease_id: string; progress?: number }[];
      for (const { progress } of leases) coordinator.progress.add(progress);
      return {
        missing: [],
        leases: leases.map(({ lease_id }) => ({
          lease_id,
          directive: coordinator.cancelled.has(lease_id.slice(0, -2)) ? "cancel" : "continue",
        })),
      };
    }
    if (kind === "leases") {
      const taskId = id.slice(0, -2);
      if (action === "complete") coordinator.completed.set(taskId, body);
      if (action === "fail") coordinator.failed.set(taskId, body);
      return { status: "completed", task_id: taskId, leases: [] };
    }
    return { draining: true };
  }

  const server = createServer(async (request, response) => {
    let text = "";
    for await (const chunk of request) text += chunk;
    if (request.method === "DELETE") return void response.writeHead(204, { "x-request-id": "r" }).end();
    const reply = respond(request.url ?? "", JSON.parse(text || "{}"));
    // A real pull is a long poll. Here we respond after a short delay, and the pool simply pulls again.
    if (request.url?.endsWith("/pull")) await new Promise((resolve) => setTimeout(resolve, 50));
    response.writeHead(200, { "content-type": "application/json" }).end(JSON.stringify(reply));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const coordinator: Coordinator = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    circuits: [],
    queue: [],
    registrations: [],
    completed: new Map(),
    failed: new Map(),
    progress: new Set(),
    cancelled: new Set(),
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
  return coordinator;
}

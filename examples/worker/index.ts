/**
 * A Worker that accepts orders for proofs, and a Workflow that waits for each proof, even if it takes hours.
 */
import { WorkflowEntrypoint, type WorkflowEvent, type WorkflowStep } from "cloudflare:workers";
import { NonRetryableError } from "cloudflare:workflows";
import { ClientError, createClient } from "troika/client";

interface Order {
  readonly task_id: string;
}

interface Env {
  readonly TROIKA: Fetcher;
  /** A Worker secret containing a submitter token. Not needed for a local cluster. */
  readonly TROIKA_TOKEN: string;
  readonly ORDERS: Workflow<Order>;
}

/** A task expires after a day, which keeps its Workflow well below the limits on steps and subrequests. */
const DEADLINE_MS = 24 * 3_600_000;
/** The default of five retries would not outlast an outage. These last for a day. */
const THROUGH_OUTAGES = { retries: { limit: 1_440, delay: "1 minute", backoff: "constant" } } as const;

const tasksOf = (env: Env) => createClient({ binding: env.TROIKA, token: env.TROIKA_TOKEN }).tasks;

function failStep(error: unknown): never {
  // Give up only if the task was deleted. Even a rejected token can be replaced while the task keeps running.
  const isFinal = error instanceof ClientError && error.code === "task-not-found";
  throw isFinal ? new NonRetryableError(error.message) : error;
}

export class AwaitProof extends WorkflowEntrypoint<Env, Order> {
  override async run({ payload: { task_id } }: WorkflowEvent<Order>, step: WorkflowStep) {
    // Steps time out after ten minutes by default, so we poll once per step and sleep in between.
    for (let round = 1; ; round++) {
      const task = await step.do(`wait ${round}`, THROUGH_OUTAGES, () =>
        tasksOf(this.env).get(task_id, { wait: 5, retry_for_ms: 0 }).catch(failStep),
      );
      // Add your own steps here, for example one that sends the proof to a contract.
      if (task.status === "completed") return { proof: task.proof, public_inputs: task.public_inputs };
      if (["failed", "cancelled", "expired"].includes(task.status))
        throw new Error(`task ${task_id} is ${task.status}: ${task.error ?? "it has no proof"}`);
      await step.sleep(`pause ${round}`, "1 minute");
    }
  }
}

/**
 * Submits the task and starts its Workflow. Callers can safely retry if they don't receive a 202, because the
 * cluster deduplicates identical tasks.
 */
async function createOrder(request: Request, env: Env): Promise<Response> {
  const input = await request.json().catch(() => undefined);
  if (input === undefined) return Response.json({ error: "the body must be JSON" }, { status: 400 });
  try {
    const deadline = new Date(Date.now() + DEADLINE_MS).toISOString();
    const { task_id } = await tasksOf(env).submit("preimage", { input, deadline });
    // Cloudflare stores a Workflow's parameters, so pass only the task's ID and not the private input.
    const { id } = await env.ORDERS.create({ params: { task_id } });
    return Response.json({ id, task_id }, { status: 202 });
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    const status = [400, 413, 422].includes(error.status) ? error.status : 503;
    return Response.json({ error: error.message }, { status });
  }
}

async function showOrder(id: string, env: Env): Promise<Response> {
  try {
    const { status, output, error } = await (await env.ORDERS.get(id)).status();
    return Response.json({ status, output, error: error?.message });
  } catch (error) {
    if (!String(error).includes("instance.not_found")) throw error;
    return Response.json({ error: "there is no such order" }, { status: 404 });
  }
}

export default {
  fetch(request, env) {
    const route = `${request.method} ${new URL(request.url).pathname}`;
    if (route === "POST /proofs") return createOrder(request, env);
    const [, id] = /^GET \/proofs\/([\w-]+)$/.exec(route) ?? [];
    if (id !== undefined) return showOrder(id, env);
    return Response.json({ error: "use POST /proofs or GET /proofs/ID" }, { status: 404 });
  },
} satisfies ExportedHandler<Env>;

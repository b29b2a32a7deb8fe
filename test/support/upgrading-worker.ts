/**
 * A test-only Worker that simulates a rolling deployment. It runs the current router, with replicas that run
 * older code until they are upgraded one by one.
 *
 * `POST /upgrade/<replica>` makes the replica's next instance run the next version, and `DELETE` reverts it
 * to the oldest. `GET` returns whether that instance has started.
 */
import { DurableObject } from "cloudflare:workers";
import worker, { Replica as Current } from "../../src/worker.ts";

interface Env {
  readonly REPLICA: DurableObjectNamespace<Current>;
}

/**
 * How many times each replica has been upgraded. Module state works because all replicas share one isolate
 * here.
 */
const upgrades = new Map<string, number>();
const awaitingRestart = new Set<string>();

/**
 * Returns a replica class whose instances run one of `releases` (oldest first) or, after the last upgrade,
 * the current code.
 */
export function upgradable(...releases: readonly (typeof Current)[]): typeof DurableObject<Env> {
  return class extends DurableObject<Env> {
    constructor(context: DurableObjectState, env: Env) {
      super(context, env);
      const name = context.id.name?.split("/").at(-1) ?? "";
      awaitingRestart.delete(name);
      // biome-ignore lint/correctness/noConstructorReturn: the platform decides by the class which code runs
      return new (releases[upgrades.get(name) ?? 0] ?? Current)(context, env);
    }
  };
}

export default {
  async fetch(request: Request, env: Env, context: ExecutionContext): Promise<Response> {
    const [, name] = /^\/upgrade\/([\w-]+)$/.exec(new URL(request.url).pathname) ?? [];
    if (name === undefined) return worker.fetch(request, env, context);
    if (request.method === "GET") return Response.json(!awaitingRestart.has(name));
    upgrades.set(name, request.method === "DELETE" ? 0 : (upgrades.get(name) ?? 0) + 1);
    awaitingRestart.add(name);
    return new Response();
  },
};

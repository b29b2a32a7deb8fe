/**
 * Today's router, with replicas that run older code until they are upgraded one by one: as during a deployment. Built for
 * tests alone. `POST /upgrade/<replica>` has the next instance of one run the next version's code, and `DELETE` the oldest code again.
 * `GET` returns whether such an instance has started.
 */
import { DurableObject } from "cloudflare:workers";
import worker, { Replica as Current } from "../../src/worker.ts";

interface Env {
  readonly REPLICA: DurableObjectNamespace<Current>;
}

/** How often each replica has been upgraded. All replicas share one isolate here. */
const upgrades = new Map<string, number>();
const awaitingRestart = new Set<string>();

/** The class of all replicas: an instance runs one of these releases, oldest first, or today's code. */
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

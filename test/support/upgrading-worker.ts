/**
 * Today's router, with replicas that run older code until they are upgraded one by one: as during a deployment. Built for
 * tests alone. `POST /upgrade/<replica>` has the next instance of one run today's code, and `DELETE` the older code again.
 */
import { DurableObject } from "cloudflare:workers";
import worker, { Replica as Current } from "../../src/worker.ts";

interface Env {
  readonly REPLICA: DurableObjectNamespace<Current>;
}

/** All replicas share one isolate here. */
const upgraded = new Set<string>();

/** The class of all replicas: an instance is one of `Older`, or of today's. */
export function upgradable(Older: typeof Current): typeof DurableObject<Env> {
  return class extends DurableObject<Env> {
    constructor(context: DurableObjectState, env: Env) {
      super(context, env);
      const name = context.id.name?.split("/").at(-1) ?? "";
      // biome-ignore lint/correctness/noConstructorReturn: the platform decides by the class which code runs
      return upgraded.has(name) ? new Current(context, env) : new Older(context, env);
    }
  };
}

export default {
  async fetch(request: Request, env: Env, context: ExecutionContext): Promise<Response> {
    const [, name] = /^\/upgrade\/([\w-]+)$/.exec(new URL(request.url).pathname) ?? [];
    if (name === undefined) return worker.fetch(request, env, context);
    if (request.method === "DELETE") upgraded.delete(name);
    else upgraded.add(name);
    return new Response();
  },
};

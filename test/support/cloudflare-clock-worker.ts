/**
 * Wraps the unmodified Worker, and gives each request and each replica Cloudflare's clock.
 * `GET /slowest-clock` returns the time on the replica that is furthest behind.
 */
// biome-ignore assist/source/organizeImports: the Worker must load after the clock has been replaced
import { Clock, realNow } from "./cloudflare-clock.ts";
import worker, { Replica as Deployed } from "../../src/worker.ts";

const clocks = new WeakMap<DurableObjectState, Clock>();
/** The clock of each replica's latest instance. */
const latest = new Map<string, Clock>();

function onClockOf<Result>(context: DurableObjectState, work: () => Result): Result {
  const clock = clocks.get(context) ?? new Clock();
  clocks.set(context, clock);
  latest.set(context.id.toString(), clock);
  return clock.run(work);
}

/** A subclass can't wrap its call to `super`, so a proxy does that. */
const ConstructedOnClock = new Proxy(Deployed, {
  construct: (Class, given, target) => onClockOf(given[0], () => Reflect.construct(Class, given, target)),
});

export class Replica extends ConstructedOnClock {
  override ask(path: string, text: string, requestId?: string): Promise<string | undefined> {
    return onClockOf(this.ctx, () => super.ask(path, text, requestId));
  }

  override fetch(request: Request): Promise<Response> {
    return onClockOf(this.ctx, () => super.fetch(request));
  }

  override alarm(): Promise<void> {
    return onClockOf(this.ctx, () => super.alarm());
  }

  override webSocketClose(socket: WebSocket): Promise<void> {
    return onClockOf(this.ctx, () => super.webSocketClose(socket));
  }
}

export default {
  fetch: async (...given) =>
    new URL(given[0].url).pathname === "/slowest-clock"
      ? Response.json(Math.min(realNow(), ...[...latest.values()].map((clock) => clock.peek())))
      : new Clock().run(() => worker.fetch(...given)),
} satisfies typeof worker;

/** A test-only Worker whose clock differs from the real one by the variable `SHIFTED_BY_MS`. */
import { env } from "cloudflare:workers";
import { Replica as Current } from "../../src/worker.ts";

export { default } from "../../src/worker.ts";

const shiftMs = Number((env as { readonly SHIFTED_BY_MS?: string }).SHIFTED_BY_MS);
const realNow = Date.now;
Date.now = () => realNow() + shiftMs;

export class Replica extends Current {
  constructor(...[context, ...rest]: ConstructorParameters<typeof Current>) {
    // The runtime fires alarms by the real clock.
    const setAlarm = context.storage.setAlarm.bind(context.storage);
    context.storage.setAlarm = (at) => setAlarm(Number(at) - shiftMs);
    super(context, ...rest);
  }
}

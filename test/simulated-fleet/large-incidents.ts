/**
 * Implements `npm run trial -- large-incidents`, which reruns some incident tests with more machines and
 * tasks.
 */
import { incident } from "./incident.ts";
import { fault, HOUR, MINUTE, many, NEVER, SECOND } from "./stories.ts";

incident("a bad rollout reaches 25 of 50 machines", {
  machines: [
    ...many(25, (nth) => ({ from: MINUTE + 700 * nth, ...fault(0, NEVER, "unknown", 0.3) })),
    ...many(25, (nth) => ({ from: 40 * nth })),
  ],
  tasks: many(3_000, { proof_ms: SECOND }),
  bounds: { commands: 29_000 },
});

incident("a shared disk fails under 50 busy machines", {
  machines: many(50, (nth) => ({ from: nth * SECOND, ...fault(5 * MINUTE, HOUR) })),
  tasks: many(1_000, { proof_ms: MINUTE }),
  bounds: { commands: 57_000 },
});

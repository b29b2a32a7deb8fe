/** Incidents with many tasks or machines. `large-incidents.ts` repeats some at a larger size. */
import { incident, tasksAtHours } from "./incident.ts";
import { fault, HOUR, MINUTE, many, NEVER, SECOND } from "./stories.ts";

incident("a bad rollout reaches five of ten machines", {
  machines: [
    ...many(5, (nth) => ({ from: 20 * SECOND + 700 * nth, ...fault(0, NEVER, "unknown", 0.3) })),
    ...many(5, (nth) => ({ from: 40 * nth })),
  ],
  tasks: many(300, { proof_ms: SECOND }),
  bounds: { commands: 2_900 },
});

incident("an autoscaler keeps starting broken machines", {
  machines: [
    ...many(50, (nth) => ({ from: nth * 5 * MINUTE, to: (nth + 1) * 5 * MINUTE, ...fault(0, NEVER) })),
    { from: 5 * HOUR },
  ],
  tasks: many(10, { proof_ms: MINUTE }),
  bounds: { commands: 11_000 },
});

incident("a shared disk fails under ten busy machines", {
  machines: many(10, (nth) => ({ from: nth * SECOND, ...fault(5 * MINUTE, HOUR) })),
  tasks: many(200, { proof_ms: MINUTE }),
  bounds: { commands: 11_400 },
});

incident("five of ten previously healthy machines break", {
  machines: many(10, (nth) => ({
    from: 100 * nth,
    ...(nth % 2 === 1 && fault(10 * SECOND, NEVER, "unknown", 0.3)),
  })),
  tasks: many(1_000, { proof_ms: SECOND }),
  bounds: { commands: 14_000 },
});

incident("the URLs of 2,000 tasks have expired, and the only worker loses a connection later", {
  machines: [fault(6 * HOUR, 6 * HOUR + 99, "transient")],
  tasks: [...many(2_000, { proof_ms: SECOND, flaw: "machine" as const }), ...tasksAtHours(0, 1, 6, 12)],
  until: 13 * HOUR,
  bounds: { waited: 4 * MINUTE, commands: 25_000 },
});

incident("the URLs of 200 tasks have expired, on five workers", {
  machines: many(5, {}),
  tasks: [...many(200, { proof_ms: SECOND, flaw: "machine" as const }), ...tasksAtHours(0, 1, 6, 12)],
  bounds: { waited: MINUTE, bad_ended_at: 30 * HOUR, commands: 40_000 },
});

incident("the cluster is upgraded while expired URLs pause its workers", {
  machines: many(2, {}),
  tasks: [...many(30, { proof_ms: SECOND, flaw: "machine" as const }), ...tasksAtHours(4, 5)],
  incidents: [{ type: "upgrade", from: 9, at: 3 * HOUR, ms: 0 }],
  bounds: { waited: SECOND, bad_ended_at: 29 * HOUR, commands: 18_000 },
});

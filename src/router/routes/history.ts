/** The route that returns task counts and durations over time. */
import { history, historyParameters } from "../../api/history.ts";
import { withoutUndefined } from "../../api/render.ts";
import { json } from "../reply.ts";
import { createRoute, READ_HEADERS, READ_PROBLEMS, type Route } from "../route.ts";
import { readHeaders } from "./requests.ts";

export const historyRoutes: readonly Route[] = [
  createRoute({
    method: "GET",
    path: "/api/v1/history",
    access: "any",
    limit: "totals",
    operationId: "getHistory",
    tag: "Cluster",
    summary: "Get task counts and durations by minute or hour",
    description:
      "The counts are part of the replicated state, so they are the same on every replica and survive restarts. Times come from the log entries. With `consistency=stale`, the request needs no leader and doesn't wake an idle cluster. Up to eight of the busiest circuits are listed separately. With `TENANTS=separate`, only operators can read the history.",
    query: historyParameters,
    responses: {
      200: {
        description: "Time series in columns, ready for plotting.",
        body: history,
        headers: READ_HEADERS,
      },
    },
    problems: READ_PROBLEMS,
    handle: async (context, { query: { consistency, step, from } }) => {
      const request = { type: "history", step, to: Date.now(), ...withoutUndefined({ from }) } as const;
      const read = await context.cluster.read(request, consistency);
      if (!read.ok) return read.problem;
      return json(context, 200, read.value.result, readHeaders(read.value));
    },
  }),
];

/** The history of the cluster's work. */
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
    summary: "Count tasks and measure their times by minute or hour",
    description:
      "The counts are part of the replicated state: they are the same on every replica, and survive restarts. Times are those of the log entries. With `consistency=stale`, the response needs no leader and does not wake an idle cluster. The circuits with the most tasks have columns of their own, at most eight. With `TENANTS=separate`, only operators can read it.",
    query: historyParameters,
    responses: {
      200: { description: "Columns over time, as plots take them.", body: history, headers: READ_HEADERS },
    },
    problems: READ_PROBLEMS,
    handle: async (context, { query: { consistency, step, from } }) => {
      const asked = { type: "history", step, to: Date.now(), ...withoutUndefined({ from }) } as const;
      const read = await context.cluster.read(asked, consistency);
      if (!read.ok) return read.problem;
      return json(context, 200, read.value.result, readHeaders(read.value));
    },
  }),
];

/** Erases the Durable Objects that an earlier cluster left behind when `CLUSTER_ID` was changed. */
import * as z from "zod";
import { problem } from "../../api/problem.ts";
import { replicaNames } from "../../config/configuration.ts";
import { CLUSTER_ID } from "../../config/variables.ts";
import type { CallRetired } from "../../protocol/retired.ts";
import { json } from "../reply.ts";
import { createRoute, type Route } from "../route.ts";

const erasedCluster = z.object({
  cluster_id: z.string(),
  erased: z
    .array(z.object({ node_id: z.string(), bytes: z.int() }))
    .describe("The replicas that had data. Empty if the cluster doesn't exist or was already erased."),
  request_id: z.string(),
});

export const retiredRoutes: readonly Route[] = [
  createRoute({
    method: "DELETE",
    path: "/api/v1/cluster/retired/:cluster_id",
    access: "operator",
    operationId: "eraseRetiredCluster",
    tag: "Cluster",
    summary: "Erase the data of an earlier cluster",
    description:
      "After you deploy with a different `CLUSTER_ID`, the old replicas are inactive but keep their data, including private inputs. This request **permanently** deletes their storage. It doesn't affect the file store. If it fails, send it again.",
    responses: {
      200: { description: "None of that cluster's replicas has any data left.", body: erasedCluster },
    },
    problems: ["replica-unreachable"],
    handle: async (context) => {
      const { configuration, params, retired } = context;
      const { cluster_id = "" } = params;
      if (!CLUSTER_ID.test(cluster_id))
        return problem(
          "invalid-request",
          "a cluster ID must be 1 to 64 letters, digits, hyphens or underscores",
        );
      if (cluster_id === configuration.cluster_id)
        return problem(
          "invalid-request",
          `${cluster_id} is the current CLUSTER_ID, and only an earlier cluster can be erased`,
        );
      // Start with the default names, and add any other members that the replicas report.
      const names = new Set(replicaNames({ ...configuration, replicas: 3 }));
      const found: { readonly node_id: string; readonly bytes: number; readonly ask: CallRetired }[] = [];
      try {
        for (const nodeId of names) {
          for (const ask of retired(cluster_id, nodeId)) {
            const { members, bytes } = await ask({ erase: false });
            for (const member of members) names.add(member);
            found.push({ node_id: nodeId, bytes, ask });
          }
        }
        // Erase in reverse order of discovery, so that a retry can still find all the remaining replicas.
        for (const { ask } of found.toReversed()) await ask({ erase: true });
      } catch (error) {
        return problem(
          "replica-unreachable",
          `${cluster_id} is not fully erased yet (${String(error)}); try again`,
        );
      }
      const erased = found.flatMap(({ node_id, bytes }) => (bytes > 0 ? { node_id, bytes } : []));
      return json(context, 200, { cluster_id, erased });
    },
  }),
];

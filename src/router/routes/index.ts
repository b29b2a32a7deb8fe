/** All routes, in the order in which they appear in the API reference. */

import type { Route } from "../route.ts";
import { bulkRoutes } from "./bulk.ts";
import { circuitRoutes } from "./circuits.ts";
import { clusterRoutes } from "./cluster.ts";
import { eventRoutes } from "./events.ts";
import { exportRoutes } from "./exports.ts";
import { fileRoutes } from "./files.ts";
import { graphRoutes } from "./graphs.ts";
import { historyRoutes } from "./history.ts";
import { leaseRoutes } from "./leases.ts";
import { memberRoutes } from "./members.ts";
import { operationBatchRoutes } from "./operation-batches.ts";
import { operationRoutes } from "./operations.ts";
import { pageRoutes } from "./pages.ts";
import { restoredFileRoutes } from "./restored-files.ts";
import { retiredRoutes } from "./retired.ts";
import { submissionRoutes } from "./submissions.ts";
import { taskWaitRoutes } from "./task-waits.ts";
import { taskRoutes } from "./tasks.ts";
import { tokenRoutes } from "./tokens.ts";
import { workerRoutes } from "./workers.ts";

export const routes: readonly Route[] = [
  ...submissionRoutes,
  ...taskRoutes,
  ...graphRoutes,
  ...taskWaitRoutes,
  ...bulkRoutes,
  ...fileRoutes,
  ...workerRoutes,
  ...leaseRoutes,
  ...eventRoutes,
  ...operationRoutes,
  ...operationBatchRoutes,
  ...circuitRoutes,
  ...clusterRoutes,
  ...historyRoutes,
  ...memberRoutes,
  ...tokenRoutes,
  ...exportRoutes,
  ...restoredFileRoutes,
  ...retiredRoutes,
  ...pageRoutes(() => routes),
];

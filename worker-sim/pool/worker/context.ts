import type { CircuitPauses } from "../jobs/circuit-pauses.ts";
import type { JobRunner } from "../jobs/job-runner.ts";
import type { Jobs } from "../jobs/jobs.ts";
import type { Capacity } from "./capacity.ts";
import type { ClusterView } from "./cluster-view.ts";
import type { Lifecycle } from "./lifecycle.ts";
import type { PoolWorkerOptions } from "./options.ts";

/** The components shared by a worker's registrar, pull loop and shutdown code. */
export interface WorkerContext {
  readonly options: PoolWorkerOptions;
  readonly lifecycle: Lifecycle;
  readonly cluster: ClusterView;
  readonly capacity: Capacity;
  readonly jobs: Jobs;
  readonly pauses: CircuitPauses;
  readonly runner: JobRunner;
}

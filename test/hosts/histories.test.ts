/**
 * Runs random sequences of operator actions on real host processes. `FROM` and `TO` set the range of seeds,
 * and `STEPS` sets the length of each sequence.
 */
import { rmSync } from "node:fs";
import { afterAll, beforeAll, describe, test } from "vitest";
import type { BuiltWorker } from "../support/hosts.ts";
import { hasS3, type S3Server, startS3 } from "../support/s3.ts";
import { runHistory } from "./history.ts";
import { InstalledHistory } from "./history-installed.ts";
import { ManualHistory } from "./history-manual.ts";
import { buildForOperator } from "./operator.ts";

/**
 * CI uses these default seeds. With them, each sequence grows a single server into a cluster and then
 * replaces the original server.
 */
const KINDS = [
  { kind: "installed", begin: InstalledHistory.begin, seed: "2", length: "3" },
  { kind: "manual", begin: ManualHistory.begin, seed: "3", length: "4" },
];

describe.skipIf(!hasS3())(
  "random sequences of operator actions lose no tasks and violate no guarantees",
  () => {
    let worker: BuiltWorker;
    let s3: S3Server;
    beforeAll(async () => {
      [worker, s3] = await Promise.all([buildForOperator(), startS3()]);
    });
    afterAll(async () => {
      rmSync(worker.directory, { recursive: true });
      await s3.stop();
    });

    for (const { kind, begin, seed: usual, length } of KINDS) {
      const { FROM = usual, TO = FROM, STEPS = length } = process.env;
      const seeds = Array.from({ length: Number(TO) - Number(FROM) + 1 }, (_, nth) => Number(FROM) + nth);
      const timeout = 90_000 * (1 + Number(STEPS));
      test.concurrent.for(seeds)(`${kind} history %i`, { timeout }, async (seed, context) => {
        const [bucket, otherBucket] = [await s3.addBucket(`${kind}-${seed}`), s3.variables];
        await runHistory(begin, { context, worker, seed, bucket, otherBucket }, Number(STEPS));
      });
    }
  },
);

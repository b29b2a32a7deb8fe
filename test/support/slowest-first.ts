/**
 * A Vitest sequencer that starts the slowest files first, so that the run doesn't end up waiting for one slow
 * file. By default, Vitest runs one project after another, and in a fresh clone it can only guess durations
 * from file sizes.
 */
import { relative } from "node:path";
import { BaseSequencer, type TestSpecification } from "vitest/node";

/**
 * The files that take more than about a minute, roughly the slowest first. `.ci/run` prints the current
 * times.
 */
export const SLOWEST: readonly string[] = [
  "test/hosts/verdicts.test.ts",
  "test/package/package.test.ts",
  "test/install/joining.system.test.ts",
  "test/clients/clients.system.test.ts",
  "test/package/client.test.ts",
  "test/cli/first-deployment.system.test.ts",
  "test/tokens/host-tokens.system.test.ts",
  "test/package/git.long.test.ts",
  "test/docs/local-guides.system.test.ts",
  "test/upgrade/deployment.system.test.ts",
  "test/prover/groth16/agreement.system.test.ts",
  "test/docs/guides.system.test.ts",
  "test/docs/ledger.system.test.ts",
  "test/clients/manual.system.test.ts",
  "test/cli/launcher.system.test.ts",
  "test/cli/events.system.test.ts",
  "test/package/pool.test.ts",
  "test/hosts/histories.test.ts",
  "test/real-fleet/machine-faults.system.test.ts",
  "test/simulated-fleet/incidents.long.test.ts",
  "test/replica/simulation.system.test.ts",
  "test/install/server.system.test.ts",
  "test/install/certificates.system.test.ts",
  "test/hosts/failover.test.ts",
  "test/cluster/cloudflare-clock.system.test.ts",
  "test/clients/calldata.system.test.ts",
  "test/prover/groth16/switches.test.ts",
  "test/backup/generations.test.ts",
  "test/backup/integrity.test.ts",
  "test/drop-in/calls.cluster.test.ts",
  "test/backup/disk-space.system.test.ts",
  "test/cli/deploy-target.system.test.ts",
  "test/cli/deploy.system.test.ts",
  "test/simulated-fleet/simulation.test.ts",
  "test/simulated-fleet/incidents.test.ts",
  "test/files/pools.test.ts",
  "test/worker-sim/calculators.test.ts",
  // These take less than a minute, but are the slowest files of `npm test`.
  "test/worker-sim/worker.test.ts",
  "test/upgrade/upgrade.test.ts",
  "test/proofs/batch.test.ts",
  "test/state-machine/old-logs.test.ts",
  "test/cluster/circom-features.test.ts",
];

export class SlowestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rankOf = ({ moduleId }: TestSpecification): number => {
      const rank = SLOWEST.indexOf(relative(this.ctx.config.root, moduleId));
      return rank < 0 ? SLOWEST.length : rank;
    };
    return (await super.sort(files)).sort((a, b) => rankOf(a) - rankOf(b));
  }
}

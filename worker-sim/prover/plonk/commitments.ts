// The KZG commitments of one round. Each is an MSM of a polynomial's coefficients with the key's powers,
// which helper threads can share.

import { byName } from "../../../src/proofs/systems/plonk/setup.ts";
import { type Help, runWithHelp, type SharedWork } from "../common/help.ts";
import { type Bases, type BitSums, computeMsmPart, emptyBitSums } from "../common/msm.ts";
import { type PlannedPart, planMsms, usefulThreads } from "../common/plan.ts";
import { jsonOfG1, totalInG1 } from "../common/points.ts";
import { createProgress, type Stage } from "../common/stages.ts";
import { type Column, scalarsOf } from "./polynomials.ts";

/**
 * Everything that a thread needs to join a round. All arrays are in shared memory, and only `powers` is
 * reused between rounds.
 */
export interface CommitmentWork extends SharedWork {
  readonly powers: Bases;
  readonly parts: readonly (PlannedPart<string> & {
    readonly scalars: Uint32Array;
    readonly result: BitSums;
  })[];
}

export function commitmentStages({ powers, parts }: Pick<CommitmentWork, "powers" | "parts">): Stage[] {
  function run(index: number): void {
    const part = parts[index];
    if (part === undefined) throw new Error(`the plan has no part ${index}`);
    computeMsmPart(powers, part.scalars, part, part.result);
  }
  return [{ parts: parts.length, run }];
}

function createWork(
  powers: Bases,
  polynomials: Readonly<Record<string, Column>>,
  cores: number,
): CommitmentWork {
  // Assume full-length scalars, because the coefficients look random regardless of the witness.
  const size = powers.indexes.length;
  const msms = Object.entries(polynomials).map(([msm, polynomial]) => ({
    msm,
    bases: powers,
    size,
    scalars: scalarsOf(polynomial),
  }));
  const threadsMax = usefulThreads(msms);
  const plan = planMsms(msms, Math.min(cores, threadsMax));
  const parts = plan.flatMap((part) =>
    msms
      .filter(({ msm }) => msm === part.msm)
      .map(({ scalars }) => ({ ...part, scalars, result: emptyBitSums(powers, part) })),
  );
  const progress = createProgress(commitmentStages({ powers, parts }));
  return { powers, parts, threads_max: threadsMax, scalar_count: size * msms.length, progress };
}

/**
 * Returns the commitment to each polynomial, in the JSON format of snarkjs.
 * @param meanwhile runs once in this thread, while helper threads begin the MSMs
 */
export function commit<Name extends string>(
  powers: Bases,
  polynomials: Readonly<Record<Name, Column>>,
  help?: Help<CommitmentWork>,
  meanwhile?: () => void,
): Record<Name, readonly string[]> {
  const work = createWork(powers, polynomials, help?.cores() ?? 1);
  if (!runWithHelp(work, commitmentStages(work), help, meanwhile)) return commit(powers, polynomials);
  const resultsOf = (name: string) =>
    work.parts.filter(({ msm }) => msm === name).map(({ result }) => result);
  return byName(Object.keys(polynomials) as Name[], (name) => jsonOfG1(totalInG1(resultsOf(name))));
}

// `npm run trial -- recompiler` compares recompiled calculators with the originals on many random programs.

import { parseArgs } from "node:util";
import { CURVE_NAMES } from "../../../prover/common/curve-parameters.ts";
import { compareRandomPrograms } from "./programs.ts";

const PROGRAMS_PER_CALCULATOR = 10;
const { values } = parseArgs({
  allowNegative: true,
  options: {
    from: { type: "string", default: "1" },
    to: { type: "string", default: "500" },
    prime: { type: "string", default: "bn128" },
    compiler: { type: "string" },
    buses: { type: "boolean", default: true },
  },
});
const [from, to] = [Number(values.from), Number(values.to)];
if (!(from >= 0 && from <= to)) throw new Error("--from and --to must be a range of seeds.");
const curve = CURVE_NAMES.find((name) => name === values.prime);
if (curve === undefined) throw new Error(`--prime must be ${CURVE_NAMES.join(" or ")}.`);
for (let seed = from; seed <= to; seed += PROGRAMS_PER_CALCULATOR) {
  const count = Math.min(PROGRAMS_PER_CALCULATOR, to - seed + 1);
  const [difference] = await compareRandomPrograms(curve, seed, count, values);
  console.log(`seeds ${seed} to ${seed + count - 1}: ${difference ?? "identical"}`);
  if (difference !== undefined) process.exitCode = 1;
}

/**
 * `npm run trial -- features [--from 1] [--to 20] [--moves 400]` runs one history for each seed (see
 * history.ts), and prints how often each kind of event happened.
 */
import { parseArgs } from "node:util";
import { runHistory } from "./history.ts";

const { values } = parseArgs({
  options: {
    from: { type: "string", default: "1" },
    to: { type: "string" },
    moves: { type: "string", default: "400" },
  },
});
const [from, to, moves] = [Number(values.from), Number(values.to ?? values.from), Number(values.moves)];
if (![from, to, moves].every(Number.isInteger) || to < from || moves < 1) {
  console.error("Usage: npm run trial -- features [--from 1] [--to 20] [--moves 400]");
  process.exit(2);
}

const totals = new Map<string, number>();
for (let seed = from; seed <= to; seed++) {
  try {
    for (const [event, count] of await runHistory(seed, moves))
      totals.set(event, (totals.get(event) ?? 0) + count);
    console.log(`Seed ${seed} passed.`);
  } catch (error) {
    console.error(error);
    process.exitCode = 1;
  }
}
for (const event of [...totals.keys()].sort())
  console.log(`${String(totals.get(event)).padStart(6)}  ${event}`);

/**
 * Runs a random history of two tenants, two workers and an operator through the public API, and compares the
 * cluster with a model of the manual after every move.
 *
 * The seed determines the random choices, but a replay can differ where timing decides which task a worker
 * receives. Calls overlap only within a move, and failures happen between them. No real pool takes part.
 */
import { newIdentity } from "../../src/client/age.ts";
import { compare } from "./comparison.ts";
import { eraseEverything, finishEveryTask } from "./ending.ts";
import {
  cancelSubmission,
  cancelUpload,
  loseResponse,
  overlapCalls,
  restartAndRepeat,
} from "./interruptions.ts";
import { backUp, changeCircuit, restore, rotateToken, setUp } from "./operating.ts";
import { lookAround, searchExport } from "./privacy.ts";
import { Site } from "./site.ts";
import { letExpire, resealAndResend, resend, resendWithForeignFile, submit } from "./submitting.ts";
import { changeByTag, changeOne } from "./task-actions.ts";
import { endLease, pull, restartWorker } from "./workers.ts";
import { type Move, World } from "./world.ts";

const WEIGHTS: readonly (readonly [Move, number])[] = [
  [submit, 40],
  [letExpire, 1],
  [resend, 8],
  [resendWithForeignFile, 6],
  [resealAndResend, 6],
  [restartAndRepeat, 6],
  [loseResponse, 3],
  [overlapCalls, 5],
  [cancelSubmission, 5],
  [cancelUpload, 5],
  [pull, 40],
  [endLease, 40],
  [restartWorker, 2],
  [changeOne("cancel"), 8],
  [changeOne("retry"), 18],
  [changeOne("delete"), 10],
  [changeByTag, 7],
  [changeCircuit, 6],
  [rotateToken, 1],
  [lookAround, 3],
  [searchExport, 2],
];
const MOVES = WEIGHTS.flatMap(([move, weight]) => Array<Move>(weight).fill(move));
const TRANSCRIPT_LINES = 12;

async function play(world: World, seed: number, moves: number): Promise<void> {
  const playShare = async (share: number): Promise<void> => {
    await compare(world);
    for (let played = 0; played < share * moves; played++) {
      await world.random.pick(MOVES)?.(world);
      await compare(world);
    }
  };
  await setUp(world);
  await playShare(0.25);
  world.note("stop the leader");
  await world.site.stopLeader();
  await playShare(0.1);
  await world.site.startStoppedReplica();
  await playShare(0.15);
  const saved = await backUp(world);
  await playShare(0.1);
  world.model.holdNames.clear();
  await restore(world, saved, seed % 2 === 1 ? "the old bucket" : "an empty bucket");
  await playShare(0.2);
  world.note("kill the cluster");
  await world.site.crash();
  await playShare(0.2);
  for (const move of [finishEveryTask, lookAround, searchExport, eraseEverything, searchExport])
    await move(world);
}

/** Returns how often each kind of event happened. Rejects if the cluster and the model disagree. */
export async function runHistory(seed: number, moves: number): Promise<ReadonlyMap<string, number>> {
  const recipients = [(await newIdentity()).recipient, (await newIdentity()).recipient] as const;
  const world = new World(seed, await Site.start(), recipients);
  try {
    await play(world, seed, moves);
    return world.counts;
  } catch (error) {
    const lines = [
      `Seed ${seed} failed: ${error}`,
      "The last events were:",
      ...world.transcript.slice(-TRANSCRIPT_LINES),
      `To replay it, run: npm run trial -- features --from ${seed} --moves ${moves}`,
    ];
    throw new Error(lines.join("\n"), { cause: error });
  } finally {
    await world.site.close();
  }
}

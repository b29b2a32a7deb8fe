/**
 * Runs the failover matrix for operator commands in virtual time. By default, only the selected cases below
 * run. To run others, set `CELLS` to a regular expression that matches their titles, which all start with
 * "operator". `npm run trial -- failover` runs every cell.
 */
import { afterEach, describe, expect, test } from "vitest";
import { titleOf } from "./cells.ts";
import { World } from "./world.ts";

// Import dynamically, so that the client loads after the fake WebSocket has been installed.
const { variablesOf, FOLLOWER } = await import("./guarantees.ts");
const { runOperatorCell, operatorCells } = await import("./operator.ts");

const { CELLS } = process.env;
const byTitle = new Map(operatorCells().map((cell) => [`operator, ${titleOf(cell)}`, cell]));

let world: World | undefined;
afterEach(({ task }) => {
  world?.group.release();
  if (task.result?.state === "fail") console.log(world?.group.logs.join("\n"));
});

/** Runs a cell and returns the command's outcome: "accepted" or an error code. */
async function answerIn(title: string): Promise<string> {
  const cell = byTitle.get(title);
  if (cell === undefined) throw new Error(`there is no cell "${title}"`);
  world = await World.start(cell.profile, variablesOf(cell));
  const { broken, answer } = await world.group.time.outcome(
    runOperatorCell(cell, world.stageFor(cell, FOLLOWER)),
    600_000,
  );
  expect(broken, broken.join("; ")).toEqual([]);
  return answer;
}

describe.runIf(CELLS)("the cluster still accepts writes after the command:", () => {
  const titles = [...byTitle.keys()].filter((title) => CELLS && new RegExp(CELLS).test(title));
  test.each(titles)("%s", async (title) => void (await answerIn(title)));
});

describe.skipIf(CELLS)("selected cases", () => {
  const responds = async (cell: string, response: string) =>
    expect(await answerIn(`operator, ${cell}`)).toBe(response);

  test("an idle cluster with a dead follower refuses to remove the healthy follower", () =>
    responds("balanced, idle, killed, follower, three voters, remove third", "removal-unsafe"));
  test("an idle cluster with a frozen follower refuses to remove its leader", () =>
    responds("cloudflare, sockets, frozen, follower, with a learner, remove leader", "removal-unsafe"));
  test("removing a voter is rejected as unsafe while another voter's storage is hanging", () =>
    responds("cloudflare, idle, storage hangs, follower, three voters, remove third", "removal-unsafe"));
  test("an idle cluster refuses to promote a frozen learner", () =>
    responds("balanced, idle, frozen, learner, with a learner, promote", "learner-behind"));
  test("a learner is promoted while a follower is cut off", () =>
    responds("balanced, waits, cut from all, follower, with a learner, promote", "accepted"));
  test("a partitioned leader can be removed", () =>
    responds("balanced, busy, cut from replicas, leader, three voters, remove leader", "accepted"));
  test("a replica can be added while the leader's outgoing connections are blocked", () =>
    responds("balanced, restarted, cut outgoing, leader, three voters, add", "accepted"));
  test("leadership can be transferred while a follower's incoming connections are blocked", () =>
    responds("balanced, proof, cut incoming, follower, with a learner, transfer", "accepted"));
  test("a retried leadership transfer avoids a follower that can't request votes", () =>
    responds("balanced, idle, cut outgoing, follower, with a learner, transfer", "accepted"));
  test("a backup is complete even if the leader dies during a snapshot", () =>
    responds("balanced, snapshot, killed, leader, with a learner, backup", "accepted"));
});

/**
 * The failover matrix for operator commands. Each command is issued right after one replica fails, before the
 * others have noticed. The cluster can tolerate a single failure, so it must still accept writes after the
 * command, whether the command succeeded or was rejected.
 */
import { pause } from "../../src/client/channel.ts";
import { type Client, ClientError, createClient } from "../../src/client/index.ts";
import { type CellOf, combinationsOf, DIMENSIONS } from "./cells.ts";
import { BOUNDS, FOLLOWER, LEADER, Scenario, type Stage, THIRD } from "./guarantees.ts";
import { LEARNER, NEWCOMER } from "./world.ts";

const OPERATOR_DIMENSIONS = {
  profile: DIMENSIONS.profile,
  state: DIMENSIONS.state,
  fault: DIMENSIONS.fault,
  victim: ["leader", "follower", "learner"],
  members: ["three voters", "with a learner"],
  /** The operator's command. "third" is the voter that is never the victim. */
  action: ["add", "promote", "remove leader", "remove follower", "remove third", "transfer", "backup"],
} as const;

export type OperatorCell = CellOf<typeof OPERATOR_DIMENSIONS>;

const REPLICAS = { leader: LEADER, follower: FOLLOWER, third: THIRD, learner: LEARNER };
const MARK = "acknowledged before the fault";

export function operatorCells(): readonly OperatorCell[] {
  return combinationsOf(OPERATOR_DIMENSIONS).filter(
    ({ victim, members, action }) =>
      members === "with a learner" || (victim !== "learner" && action !== "promote"),
  );
}

/** Whether the command depends on the failed replica, in which case the cluster may keep rejecting it. */
function needsVictim({ victim, action }: OperatorCell): boolean {
  if (action === "promote") return victim === "learner";
  return action.startsWith("remove") && victim !== "learner" && action !== `remove ${victim}`;
}

/**
 * Issues the command once. Returns an error message if the cluster reported success but the result is wrong.
 */
async function command({ cluster }: Client, { action }: OperatorCell): Promise<string | undefined> {
  if (action === "backup") {
    const lines: string[] = [];
    for await (const line of cluster.export()) lines.push(line);
    return lines.some((line) => line.includes(MARK)) ? undefined : "the backup lacks an acknowledged write";
  }
  if (action === "add") await cluster.add({ node_id: NEWCOMER });
  else if (action === "promote") await cluster.promote(LEARNER);
  else if (action === "transfer") await cluster.transferLeadership();
  else await cluster.remove(REPLICAS[action.replace("remove ", "") as keyof typeof REPLICAS]);
  return undefined;
}

/** Runs a cell. Returns the guarantees that were violated and the cluster's last response to the command. */
export async function runOperatorCell(
  cell: OperatorCell,
  stage: Stage,
): Promise<{ readonly broken: readonly string[]; readonly answer: string }> {
  const { profile, state, fault, victim, members } = cell;
  const { recovery } = BOUNDS[profile];
  const urls = [...new Set([THIRD, LEADER, FOLLOWER].map((name) => stage.urlOf(name)))];
  const operator = createClient({ urls, fetch: stage.fetch, retry_for_ms: 0 });
  const writer = createClient({ urls, fetch: stage.fetch, retry_for_ms: recovery });
  if (members === "with a learner") await writer.cluster.add({ node_id: LEARNER });
  await writer.events.append({ Critical: { Noted: { text: MARK } } });

  const scenario = new Scenario({ profile, state, fault, victim: "leader", first: "write" }, stage);
  const { broken } = scenario;
  let response = "";
  const attempt = async (): Promise<void> => {
    try {
      const wrong = await command(operator, cell);
      if (wrong !== undefined) broken.push(wrong);
      response = "accepted";
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      response = error.code;
    }
  };
  await scenario.inState(async () => {
    stage.fail(REPLICAS[victim], fault);
    const until = Date.now() + recovery;
    await attempt();
    // Retry like an operator would, provided that the remaining replicas can execute the command.
    while (response !== "accepted" && !needsVictim(cell)) {
      const isLast = Date.now() > until;
      await pause(1_000, undefined);
      await attempt();
      if (isLast && response !== "accepted") return void broken.push(`command: ${response}`);
    }
    const write = writer.events.append({ Critical: { Noted: {} } });
    await write.catch((error) => broken.push(`write after the command (${response}): ${error}`));
  });
  return { broken, answer: response };
}

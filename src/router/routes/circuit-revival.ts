import { type Problem, problem } from "../../api/problem.ts";
import type { CircuitDefinition } from "../../proofs/registered/index.ts";
import { CIRCUITS_MAX, TOO_MANY_CIRCUITS } from "../../state-machine/apply/circuits.ts";
import { fileNotFound } from "../../state-machine/file-access.ts";
import { storedIds } from "../../state-machine/file-records.ts";
import type { RequestContext } from "../route.ts";
import { contentsOf } from "../submissions/named-files.ts";
import { refusal } from "./requests.ts";

/**
 * Checks whether re-registering a retired circuit would fail even after the upgrade is finalized, because one
 * of its files is missing or the circuit limit has been reached. Finalizing is irreversible, so we return
 * that error instead of asking the operator to finalize for nothing.
 */
export async function refusalAfterFinalizing(
  context: RequestContext,
  name: string,
  { artifacts }: CircuitDefinition,
): Promise<Problem | undefined> {
  const contents = await contentsOf(context, [artifacts]);
  if (!contents.ok) return contents.problem;
  const gone = storedIds(artifacts).find((fileId) => !contents.value.has(fileId));
  if (gone !== undefined) return refusal(fileNotFound(gone));
  let [others, page] = [0, {}];
  for (;;) {
    const read = await context.cluster.read(
      { type: "circuits", limit: CIRCUITS_MAX, ...page },
      "linearizable",
    );
    if (!read.ok) return read.problem;
    const { items, next_cursor } = read.value.result;
    others += items.filter((circuit) => circuit.name !== name).length;
    if (next_cursor === undefined)
      return others < CIRCUITS_MAX ? undefined : problem("circuit-limit", TOO_MANY_CIRCUITS);
    page = { cursor: next_cursor };
  }
}

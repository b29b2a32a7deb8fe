/** Formats a task's proof as the arguments for a verifier contract, or explains why it has none. */

import { problem, type Result } from "../../api/problem.ts";
import { curveNamed } from "../../proofs/curves/index.ts";
import { factsOf } from "../../proofs/systems/catalog.ts";
import type { Fields } from "../../proofs/systems/circom/protocol.ts";
import { noirCalldata } from "../../proofs/systems/noir/calldata.ts";
import { protocolNamed } from "../../proofs/systems/protocols.ts";
import type { ReplicaResponse, TaskView } from "../../protocol/rpc.ts";
import { circuitNamed } from "../circuits/lookup.ts";
import type { HandlerResult, RequestContext } from "../route.ts";
import { readHeaders } from "./requests.ts";

async function argumentsOf(context: RequestContext, task: TaskView): Promise<Result<string>> {
  const { circuit, circuit_type, proof, public_inputs } = task;
  const textOr = (text: string | undefined, reason: string): Result<string> =>
    text === undefined
      ? { ok: false, problem: problem("invalid-request", `${circuit} has no calldata, because ${reason}`) }
      : { ok: true, value: text };

  if (circuit_type === "noir")
    return textOr(
      noirCalldata(String((proof as Fields).proof), public_inputs),
      "its proofs are made for other Noir programs; for a contract, register the program under a new name with the target evm",
    );
  const system = factsOf(circuit_type);
  if (system?.result === "file")
    return textOr(
      undefined,
      "its result is a file, which Troika can't convert for a contract; download the file instead",
    );
  if (system?.states === "public-values")
    return textOr(
      undefined,
      `${system.title} proofs are already in the format that their contracts expect; download the proof instead`,
    );

  const found = await circuitNamed(context, circuit);
  if (!found.ok && found.problem.code !== "circuit-retired") return found;
  // Older state machine versions delete a retired circuit's key. In that case we fall back to the proof,
  // because snarkjs proofs also specify their protocol and curve.
  const key = ((found.ok ? found.value.verifying_key : proof) ?? {}) as Fields;
  const curve = curveNamed(key.curve);
  return textOr(
    curve && protocolNamed(key.protocol)?.calldata(proof as Fields, public_inputs, curve),
    "the cluster has no verifying key for it; download the proof instead",
  );
}

/** Responds to `proof?file=calldata` for a task that has a proof. */
export async function calldata(
  context: RequestContext,
  response: ReplicaResponse<TaskView>,
): Promise<HandlerResult> {
  const text = await argumentsOf(context, response.result);
  if (!text.ok) return text.problem;
  const headers = {
    "content-type": "text/plain; charset=utf-8",
    "content-disposition": 'attachment; filename="calldata.txt"',
  };
  return { status: 200, body: text.value, headers: { ...headers, ...readHeaders(response) } };
}

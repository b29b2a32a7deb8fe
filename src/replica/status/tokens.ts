/**
 * Reports the state of a replica's token table to routers, which use it to validate their caches (see
 * `src/router/cluster-client/token-cache.ts`).
 */

import { secretOf } from "../../config/tokens.ts";
import type { Leadership, TokenTable } from "../../protocol/rpc.ts";
import { votersOf } from "../../raft/index.ts";
import type { TokenSecret } from "../../state-machine/token-records.ts";
import type { Engine } from "../engine.ts";
import type { ReplicaView } from "./health.ts";

export function tokenPositionOf(
  { founding_id }: ReplicaView,
  engine: Engine,
): Required<Leadership>["tokens"] {
  // Make sure that we haven't been replaced by a newer instance, which may have stored a revocation.
  engine.store.assertCurrentInstance();
  const { index } = engine.stateMachine.tokens;
  const isUnsure =
    engine.closed || engine.members.lostEntries.found || engine.agreement.refusal !== undefined;
  const logged = isUnsure ? null : Math.max(index, engine.pendingTokens.lastAfter(engine.appliedIndex));
  return { founding_id, index, logged, id: engine.id, voters: votersOf(engine.members.configuration) };
}

/** Returns the secrets in this host's `TROIKA_TOKENS`. Rejects if the host can't read them. */
export async function variableSecretsOf({ configuration }: ReplicaView): Promise<readonly TokenSecret[]> {
  const { currentTokens, tokens } = configuration;
  return ((currentTokens === undefined ? tokens : await currentTokens()) ?? []).map(secretOf);
}

export function tokenTableOf({ founding_id, engine }: ReplicaView): TokenTable {
  const tokens = engine?.stateMachine.tokens;
  return { founding_id, index: tokens?.index ?? 0, records: tokens?.all() ?? [] };
}

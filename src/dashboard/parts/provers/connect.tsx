import { isLoopback } from "../../../api/loopback.ts";
import { overview } from "../../live/overview.ts";
import { CLUSTER, session, token } from "../../live/session.ts";
import { poolCommand } from "../../model/pool-command.ts";
import { Command } from "../command.tsx";

/** Shows instructions for connecting a proving machine. */
export function Connect() {
  const needsToken = token.value !== undefined || session.value?.role !== undefined;
  const { text, hasPrivateCa } = poolCommand(CLUSTER, overview.value?.replicas ?? [], needsToken);
  return (
    <div class="connect">
      <p>Run this on the proving machine to start a pool:</p>
      <Command text={text} what="the command" />
      <p class="muted">
        With the npm package, use <code>npx troika pool</code>. In a clone, use{" "}
        <code>npm run troika -- pool</code>.
      </p>
      <p>
        For circuits that need your own prover, add <code>--provers-file FILE</code>.
      </p>
      {needsToken && <p>Replace … with a token that has the prover role.</p>}
      {hasPrivateCa && (
        <p>
          First copy <code>ca.pem</code> from any host, so that the pool trusts the cluster. On an installed
          host, it is in <code>/var/lib/troika/tls</code>.
        </p>
      )}
      {isLoopback(new URL(CLUSTER).hostname) && (
        <p class="muted">This address works only on the machine that the cluster runs on.</p>
      )}
    </div>
  );
}

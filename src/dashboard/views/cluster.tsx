/** The cluster page, with each replica's role and log, and the failover drill. */
import type { Overview } from "../../api/overview.ts";
import { act } from "../live/actions.ts";
import { overview } from "../live/overview.ts";
import { permissions } from "../live/permission.ts";
import { CLUSTER, clientOf, session, token } from "../live/session.ts";
import { count, plural, sentences } from "../model/format.ts";
import { memberCommands } from "../model/member-commands.ts";
import { Actions } from "../parts/actions.tsx";
import { Button, Empty, Panel } from "../parts/basics.tsx";
import { DrillButton, DrillResult } from "../parts/cluster/drill.tsx";
import { LastBackup } from "../parts/cluster/last-backup.tsx";
import { ReplicaTable } from "../parts/cluster/replica-table.tsx";
import { Tokens } from "../parts/cluster/tokens.tsx";
import { Command } from "../parts/command.tsx";
import { Prose } from "../parts/prose.tsx";
import { Ring } from "../parts/ring.tsx";

function Drill() {
  const faults = session.value?.faults === true;
  return (
    <Panel title={faults ? "What happens when the leader fails?" : "What happens when the leader changes?"}>
      <p class="muted">
        {faults
          ? "Stop it and see how long it takes until another replica takes over and writes are accepted again."
          : "Transfer leadership to another replica, and see how long writes have to wait."}
      </p>
      <Actions needs="operator">
        <DrillButton />
      </Actions>
      <DrillResult />
    </Panel>
  );
}

/**
 * Shows the CLI commands for membership changes. These need care, so the dashboard doesn't run them itself.
 */
function Members({ replicas }: Overview) {
  const { invite, add, promote, remove } = memberCommands(CLUSTER, replicas);
  return (
    <details class="panel members">
      <summary>Add or remove a replica</summary>
      {invite !== undefined && (
        <>
          <p>
            To add or replace an installed host, create an invitation on a running host. Copy it to the new
            machine, and pass it to <code>troika hosts install</code> there.
          </p>
          <Command text={invite} what="the command that invites a host" />
          <p>For hosts that you run without the installer, use the following commands.</p>
        </>
      )}
      {token.value !== undefined && (
        <p class="muted">These commands need an operator's token in TROIKA_TOKEN.</p>
      )}
      <ol>
        <li>
          Add a replica as a learner. It receives the log, but does not vote yet.
          <Command text={add} what="the command that adds a replica" />
        </li>
        <li>
          Promote it to a voter. The command waits until it has caught up.
          <Command text={promote} what="the command that promotes a replica" />
        </li>
        <li>
          Remove a replica. Its storage is deleted.
          <Command text={remove} what="the command that removes a replica" />
        </li>
      </ol>
    </details>
  );
}

function Checkpoint() {
  const write = () =>
    act(
      "Write a checkpoint",
      () => clientOf().cluster.checkpoint(),
      ({ checkpoints, checkpoint_index }) =>
        `${plural(checkpoints.filter((one) => "checkpoint_index" in one).length, "replica")} wrote a checkpoint at log entry ${count(checkpoint_index)}`,
    );
  return permissions.value.may("operator") ? (
    <Actions needs="operator">
      <Button onClick={write}>Write a checkpoint</Button>
    </Actions>
  ) : null;
}

export function ClusterView() {
  const seen = overview.value;
  if (seen === undefined)
    return (
      <>
        <h1>Cluster</h1>
        <Empty title="The replicas will appear when the server responds" />
      </>
    );
  const { voters, quorum, warnings, term } = seen;
  return (
    <div class="cluster">
      <header>
        <h1>Cluster</h1>
        {voters !== undefined && quorum !== undefined && (
          <p class="muted">
            {plural(voters, "voting replica")}. A write needs {quorum} of them.
            {term !== undefined && ` Term ${count(term)}.`}
          </p>
        )}
        {voters !== undefined && seen.replicas.length < voters && (
          <p class="muted">This page shows only the view of {seen.source}.</p>
        )}
        <LastBackup at={seen.last_backup_at} />
        {warnings.map((warning) => (
          <p key={warning} class="warning">
            <Prose text={sentences([warning])} />
          </p>
        ))}
      </header>
      <Panel title="Replication">
        <Ring overview={seen} />
      </Panel>
      <Panel title="Replicas" aside={<Checkpoint />}>
        <ReplicaTable overview={seen} />
      </Panel>
      {voters !== 1 && <Drill />}
      {session.value?.role === "operator" && <Tokens />}
      <Members {...seen} />
    </div>
  );
}

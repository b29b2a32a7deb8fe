/** A dialog with the operator's actions for one replica. */
import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import type { ReplicaOverview } from "../../../api/overview.ts";
import { act } from "../../live/actions.ts";
import { injectFault } from "../../live/faults.ts";
import { overview } from "../../live/overview.ts";
import { writesRefused } from "../../live/permission.ts";
import { clientOf, session } from "../../live/session.ts";
import { canTakeOver, describeFaults, isNeededForQuorum } from "../../model/replica.ts";
import { Button } from "../basics.tsx";
import { Dialog } from "../dialog.tsx";

const DELAY_MS_MAX = 60_000;

function Choice({
  title,
  effect,
  refused,
  run,
  children,
}: {
  readonly title: string;
  readonly effect: string;
  /** Why the action is not possible now. */
  readonly refused?: string | undefined;
  readonly run: () => unknown;
  readonly children?: ComponentChildren;
}) {
  return (
    <li>
      <div>
        {effect}
        {children}
        {refused !== undefined && <small>{refused}</small>}
      </div>
      <Button onClick={run} disabled={refused !== undefined}>
        {title}
      </Button>
    </li>
  );
}

/** Injects or removes a fault, and closes the dialog. */
type Inject = typeof injectFault;

function SlowDown({
  node_id,
  inject,
  isNeeded,
  refused,
}: {
  readonly node_id: string;
  readonly inject: Inject;
  readonly isNeeded: boolean;
  readonly refused: string | undefined;
}) {
  const delayMs = useSignal(200);
  const lostPercent = useSignal(0);
  const field = (label: string, value: typeof delayMs, max: number) => (
    <label>
      {label}
      <input
        type="number"
        min={0}
        max={max}
        value={value}
        onInput={({ currentTarget }) => {
          value.value = Math.min(max, Math.max(0, currentTarget.valueAsNumber || 0));
        }}
      />
    </label>
  );
  return (
    <Choice
      title="Slow down"
      effect={`Its messages to other replicas are delayed or lost.${isNeeded ? " That can cost the cluster its quorum until you heal it." : ""}`}
      refused={refused}
      run={() => inject(node_id, "degrade", { delay_ms: delayMs.value, drop_rate: lostPercent.value / 100 })}
    >
      <span class="fields">
        {field("Delay in ms", delayMs, DELAY_MS_MAX)}
        {field("Lost in %", lostPercent, 100)}
      </span>
    </Choice>
  );
}

function Faults({ replica, inject }: { readonly replica: ReplicaOverview; readonly inject: Inject }) {
  const { node_id } = replica;
  if (replica.problem === "replica-stopped")
    return (
      <Choice
        title="Start"
        effect="It reads its tables and its log, and rejoins the cluster."
        run={() => inject(node_id, "start")}
      />
    );
  const fault = describeFaults(replica);
  const isNeeded = overview.value !== undefined && isNeededForQuorum(replica, overview.value);
  const loss = isNeeded ? " The cluster loses its quorum, and can't accept writes until then." : "";
  const refused =
    isNeeded && session.value?.stored === true
      ? "This token couldn't undo that, so use an operator token from TROIKA_TOKENS"
      : undefined;
  return (
    <>
      {fault !== undefined && (
        <Choice title="Heal" effect={`Now: ${fault}.`} run={() => inject(node_id, "heal")} />
      )}
      <Choice
        title="Stop"
        effect={`It rejects all requests until you start it, even if the cluster restarts.${loss}`}
        refused={refused}
        run={() => inject(node_id, "stop")}
      />
      <Choice
        title="Cut off"
        effect={`It cannot communicate with the other replicas until you heal it.${loss}`}
        refused={refused}
        run={() => inject(node_id, "isolate")}
      />
      <SlowDown node_id={node_id} inject={inject} isNeeded={isNeeded} refused={refused} />
      <Choice
        title="Reset"
        effect="It loses its memory and restarts from its storage, as after a crash."
        run={() => inject(node_id, "reset")}
      />
    </>
  );
}

export function ReplicaDialog({ node_id, close }: { readonly node_id: string; readonly close: () => void }) {
  const seen = overview.value;
  const replica = seen?.replicas.find((one) => one.node_id === node_id);
  if (seen === undefined || replica === undefined) return null;
  const inject: Inject = (...fault) => {
    close();
    return injectFault(...fault);
  };
  const lead = async (): Promise<void> => {
    close();
    await act(
      `Make ${node_id} the leader`,
      () => clientOf().cluster.transferLeadership(node_id),
      ({ leader, term }) => `${leader} is the leader in term ${term}`,
    );
  };
  return (
    <Dialog title={node_id} close={close} closeLabel="Back">
      <ul class="choices">
        {canTakeOver(replica, seen) && (
          <Choice
            title="Make it the leader"
            effect="The current leader transfers leadership to it. No write is lost."
            refused={writesRefused.value}
            run={lead}
          />
        )}
        {session.value?.faults === true && <Faults replica={replica} inject={inject} />}
      </ul>
    </Dialog>
  );
}

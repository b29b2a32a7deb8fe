import type { WorkerView } from "../../../api/workers.ts";
import { act } from "../../live/actions.ts";
import { client } from "../../live/session.ts";
import { plural } from "../../model/format.ts";
import { Button } from "../basics.tsx";
import { confirm } from "../dialog.tsx";

/** The buttons that drain and remove a prover. `changed` runs after either action. */
export function ProverActions({
  prover: { worker_id, draining, state, leases },
  changed,
}: {
  readonly prover: WorkerView;
  readonly changed: () => unknown;
}) {
  const running = plural(leases.length, "running task");
  const drain = async (): Promise<void> => {
    const sure = await confirm({
      title: `Drain ${worker_id}?`,
      text: `It receives no new tasks${leases.length === 0 ? "" : ` and finishes its ${running}`}. It receives tasks again after a restart of its process.`,
      yes: "Drain",
    });
    if (!sure) return;
    await act(
      `Drain ${worker_id}`,
      () => client.peek().workers.drain(worker_id),
      `${worker_id} receives no new tasks`,
    );
    await changed();
  };
  const remove = async (): Promise<void> => {
    const sure = await confirm({
      title: `Remove ${worker_id}?`,
      text: `${leases.length === 0 ? "It has no running task." : `Other provers start its ${running} again from the beginning. This does not count as a failed attempt.`}${state === "dead" ? "" : " If its process still runs, it connects again: stop it first."}`,
      yes: "Remove",
      dangerous: true,
    });
    if (!sure) return;
    await act(
      `Remove ${worker_id}`,
      () => client.peek().workers.remove(worker_id),
      `${worker_id} is removed`,
    );
    await changed();
  };
  return (
    <>
      {!draining && state !== "dead" && <Button onClick={drain}>Drain</Button>}
      <Button onClick={remove}>Remove</Button>
    </>
  );
}

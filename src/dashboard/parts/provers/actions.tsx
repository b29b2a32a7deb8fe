import type { WorkerView } from "../../../api/workers.ts";
import { act } from "../../live/actions.ts";
import { client } from "../../live/session.ts";
import { plural } from "../../model/format.ts";
import { Button } from "../basics.tsx";
import { confirm } from "../dialog.tsx";

/** The buttons that drain and remove a pool or one worker. `changed` runs after either action. */
export function ProverActions({
  name,
  workers,
  changed,
}: {
  readonly name: string;
  readonly workers: readonly WorkerView[];
  readonly changed: () => unknown;
}) {
  const leases = workers.flatMap((worker) => worker.leases);
  const living = workers.filter(({ state }) => state !== "dead");
  const forAll = (action: "drain" | "remove", some: readonly WorkerView[]) => () =>
    Promise.all(some.map(({ worker_id }) => client.peek().workers[action](worker_id)));
  const running = plural(leases.length, "running task");
  const drain = async (): Promise<void> => {
    const sure = await confirm({
      title: `Drain ${name}?`,
      text: `It won't receive new tasks until its process restarts${leases.length === 0 ? "" : `, but will finish its ${running}`}.`,
      yes: "Drain",
    });
    if (!sure) return;
    await act(`Drain ${name}`, forAll("drain", living), `${name} won't receive new tasks`);
    await changed();
  };
  const remove = async (): Promise<void> => {
    const sure = await confirm({
      title: `Remove ${name}?`,
      text: `${leases.length === 0 ? "It has no running task." : `Other workers start its ${running} again from the beginning. This does not count as a failed attempt.`}${living.length === 0 ? "" : " If its process is still running, it will reconnect, so stop it first."}`,
      yes: "Remove",
      dangerous: true,
    });
    if (!sure) return;
    await act(`Remove ${name}`, forAll("remove", workers), `${name} was removed`);
    await changed();
  };
  return (
    <>
      {living.some(({ draining }) => !draining) && <Button onClick={drain}>Drain</Button>}
      <Button onClick={remove}>Remove</Button>
    </>
  );
}

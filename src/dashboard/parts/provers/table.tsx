import { useSignal } from "@preact/signals";
import type { WorkerView } from "../../../api/workers.ts";
import { age, count, plural } from "../../model/format.ts";
import { slotUse, stateOf } from "../../model/slots.ts";
import { PROVING } from "../../model/tasks/phases.ts";
import { href } from "../../routes.ts";
import { Actions } from "../actions.tsx";
import { Button, Id } from "../basics.tsx";
import { Labels } from "../labels.tsx";
import { Status } from "../status.tsx";
import { ProverActions } from "./actions.tsx";

const ROWS_FIRST = 50;
const ROWS_MAX = 500;
const CIRCUITS_SHOWN = 5;
const TASKS_SHOWN = 3;

/** A lease id begins with the id of its task. */
function taskOf(lease_id: string): string {
  return lease_id.split(".")[0] ?? lease_id;
}

/** Shows when a silent prover was last heard. Other provers are heard all the time. */
export function Heard({ prover: { state, heard_ms_ago } }: { readonly prover: WorkerView }) {
  return state === "suspect" && heard_ms_ago !== undefined ? (
    <small>last heard {age(0, heard_ms_ago)}</small>
  ) : null;
}

export function Busy({ prover }: { readonly prover: WorkerView }) {
  const { busy, slots } = slotUse(prover);
  return <>{`${busy} of ${slots} busy`}</>;
}

/** Why the machine takes no tasks, or none of a circuit. */
export function Problems({ of: { problems = [] } }: { readonly of: WorkerView }) {
  return (
    <>
      {problems.map(({ circuit, reason }) => (
        <small class="prover-problem" key={`${circuit} ${reason}`}>
          Takes no tasks{circuit !== undefined && ` of ${circuit}`}: {reason}
        </small>
      ))}
    </>
  );
}

function Circuits({ names }: { readonly names: readonly string[] }) {
  const more = names.length - CIRCUITS_SHOWN;
  return (
    <>
      {names.slice(0, CIRCUITS_SHOWN).join(", ")}
      {more > 0 && <span title={names.join(", ")}> and {more} more</span>}
      {names.length === 0 && <span class="muted">no circuits</span>}
    </>
  );
}

/** The tasks that a prover has now, with their progress. */
export function CurrentTasks({ of: { worker_id, leases, progress = {} } }: { readonly of: WorkerView }) {
  const more = leases.length - TASKS_SHOWN;
  if (leases.length === 0) return <span class="muted">–</span>;
  return (
    <span class="now">
      {leases.slice(0, TASKS_SHOWN).map((lease) => (
        <span key={lease}>
          <Id of={taskOf(lease)} href={href("tasks", taskOf(lease))} />
          {progress[lease] !== undefined && ` ${Math.round(progress[lease] * 100)} %`}
        </span>
      ))}
      {more > 0 && <a href={href("tasks", undefined, { worker_id, status: PROVING })}>{more} more</a>}
    </span>
  );
}

/** How many of its attempts gave a proof. Attempts that were cancelled or returned are in neither count. */
export function EndedTasks({ of: { worker_id, completed, failed } }: { readonly of: WorkerView }) {
  return (
    <span class="ended">
      {completed === 0 ? (
        <span>0 completed</span>
      ) : (
        <a href={href("tasks", undefined, { worker_id, status: "completed" })}>
          {count(completed)} completed
        </a>
      )}
      {failed > 0 && (
        <>
          {" · "}
          <span>{count(failed)} failed</span>
        </>
      )}
    </span>
  );
}

export function ProverTable({
  provers,
  mayChange,
  changed,
}: {
  readonly provers: readonly WorkerView[];
  readonly mayChange: boolean;
  readonly changed: () => unknown;
}) {
  const limit = useSignal(ROWS_FIRST);
  const shown = provers.slice(0, limit.value);
  return (
    <>
      <table class="prover-table">
        <thead>
          <tr>
            <th>Prover</th>
            <th>State</th>
            <th>Slots</th>
            <th>Circuits</th>
            <th>Now</th>
            <th>So far</th>
            {mayChange && (
              <th>
                <span class="hidden">Actions</span>
              </th>
            )}
          </tr>
        </thead>
        <tbody>
          {shown.map((prover) => (
            <tr key={prover.worker_id}>
              <td>
                <a href={href("provers", prover.worker_id)}>{prover.worker_id}</a>
                <Labels of={prover.labels} />
              </td>
              <td>
                <Status of={stateOf(prover)} />
                <Heard prover={prover} />
              </td>
              <td>
                <Busy prover={prover} />
              </td>
              <td>
                <Circuits names={prover.circuits} />
                <Problems of={prover} />
              </td>
              <td>
                <CurrentTasks of={prover} />
              </td>
              <td>
                <EndedTasks of={prover} />
              </td>
              {mayChange && (
                <td class="row-actions">
                  <Actions needs="prover">
                    <ProverActions prover={prover} changed={changed} />
                  </Actions>
                </td>
              )}
            </tr>
          ))}
        </tbody>
      </table>
      {provers.length > shown.length && (
        <p class="muted">
          {shown.length} of {plural(provers.length, "prover")} are shown.{" "}
          {limit.value < ROWS_MAX ? (
            <Button
              onClick={() => {
                limit.value = ROWS_MAX;
              }}
            >
              Show up to {ROWS_MAX}
            </Button>
          ) : (
            "Use the filters to find others."
          )}
        </p>
      )}
    </>
  );
}

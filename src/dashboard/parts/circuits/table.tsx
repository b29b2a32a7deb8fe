import { repairText } from "../../../api/failing-worker.ts";
import { act } from "../../live/actions.ts";
import { permissions } from "../../live/permission.ts";
import { client } from "../../live/session.ts";
import type { CircuitRow } from "../../model/circuits.ts";
import { count, plural, roughDuration } from "../../model/format.ts";
import { PROVING, WAITING } from "../../model/tasks/phases.ts";
import { href } from "../../routes.ts";
import { Actions } from "../actions.tsx";
import { Age, Button } from "../basics.tsx";
import { confirm } from "../dialog.tsx";
import { Status } from "../status.tsx";

const COLUMNS = ["Circuit", "State", "Backlog", "Now", "Workers"] as const;

async function pause(name: string): Promise<void> {
  const sure = await confirm({
    title: `Pause ${name}?`,
    text: "Running proofs continue. New tasks are accepted, but none is assigned until you resume the circuit. Deadlines still apply.",
    yes: "Pause the circuit",
  });
  if (sure) await act(`Pause ${name}`, () => client.peek().circuits.pause(name), `${name} was paused`);
}

async function resume(name: string): Promise<void> {
  await act(`Resume ${name}`, () => client.peek().circuits.resume(name), `${name} was resumed`);
}

function Load({ row: { name: circuit, load } }: { readonly row: CircuitRow }) {
  if (load === undefined)
    return (
      <td class="load muted" colSpan={3}>
        {permissions.value.seesAll ? "No numbers available" : "Hidden from this token"}
      </td>
    );
  const { waiting, waiting_since, unmatched = 0, leased, provers, slots, finish_ms, repair } = load;
  const tasks = (number: number, word: string, status: string) =>
    number === 0 ? (
      <span class="muted">0 {word}</span>
    ) : (
      <a href={href("tasks", undefined, { circuit, status })}>
        {count(number)} {word}
      </a>
    );
  return (
    <>
      <td class="load">
        {tasks(waiting, "waiting", WAITING)}
        {waiting_since !== undefined && (
          <small>
            oldest <Age of={waiting_since} words={(since, now) => roughDuration(Math.max(0, now - since))} />
          </small>
        )}
        {unmatched > 0 && slots > 0 && (
          <a class="lacking" href={href("tasks", undefined, { circuit, unmatched: "true" })}>
            {count(unmatched)} unmatched
          </a>
        )}
      </td>
      <td class="load">
        {tasks(leased, "assigned", PROVING)}
        {finish_ms !== undefined && <small>about {roughDuration(Math.max(1_000, finish_ms))} left</small>}
        {repair !== undefined && <small class="prover-problem reason">{repairText(repair)}</small>}
      </td>
      <td class="load">
        {provers === 0 ? (
          <span class={waiting > 0 ? "lacking" : "muted"}>No worker</span>
        ) : (
          <>
            <a href={href("provers", undefined, { circuit })}>{plural(provers, "worker")}</a>
            <small>{plural(slots, "slot")}</small>
          </>
        )}
      </td>
    </>
  );
}

function Circuit({ row, changed }: { readonly row: CircuitRow; readonly changed: () => unknown }) {
  const { name, kind, paused, retired, failing, isSealedOnly, warnings } = row;
  return (
    <tbody data-circuit={name}>
      <tr>
        <td>
          <a href={href("circuits", name)}>{name}</a>
          <small>{warnings.length === 0 ? kind : `${kind}, ${plural(warnings.length, "caveat")}`}</small>
        </td>
        <td>
          <Status of={failing ? "failing" : paused ? "paused" : retired ? "retired" : "active"} />
          {failing && paused && <small>and paused</small>}
          {retired && <small>accepts no new tasks</small>}
          {!retired && isSealedOnly && <small>accepts only sealed tasks</small>}
        </td>
        <Load row={row} />
        <td class="row-actions">
          {permissions.value.may("operator") && (
            <Actions needs="operator">
              <Button onClick={() => (paused ? resume : pause)(name).then(changed)}>
                {paused ? "Resume" : "Pause"}
              </Button>
            </Actions>
          )}
        </td>
      </tr>
    </tbody>
  );
}

export function CircuitTable({
  rows,
  changed,
}: {
  readonly rows: readonly CircuitRow[];
  readonly changed: () => unknown;
}) {
  return (
    <table>
      <thead>
        <tr>
          {COLUMNS.map((title) => (
            <th key={title}>{title}</th>
          ))}
          <th>
            <span class="hidden">Actions</span>
          </th>
        </tr>
      </thead>
      {rows.map((row) => (
        <Circuit key={row.name} row={row} changed={changed} />
      ))}
    </table>
  );
}

/** Why a task has no prover yet. */

import type { TaskView } from "../../../api/tasks.ts";
import { isWaiting } from "../../../state-machine/task-status.ts";
import { overview } from "../../live/overview.ts";
import { count, moment, plural } from "../../model/format.ts";
import { href } from "../../routes.ts";

export function Waiting({ task: { circuit, status, not_before } }: { readonly task: TaskView }) {
  if (status === "scheduled" && not_before !== undefined)
    return (
      <p class="note scheduled">
        No prover gets this task before {moment(Date.parse(not_before), Date.now(), true)}.
      </p>
    );
  const demand = overview.value?.circuits?.[circuit];
  if (!isWaiting(status) || demand === undefined) return null;
  const list = href("tasks", undefined, { circuit, status: "scheduled,pending" });
  if (demand.slots === 0)
    return (
      <p class="note waiting">
        <strong>No prover for {circuit}.</strong> The task waits until one is connected.{" "}
        <a href={href("provers")}>Connect a prover</a>
      </p>
    );
  return (
    <p class="note waiting">
      <a href={list}>{plural(demand.waiting, "task")}</a> {demand.waiting === 1 ? "waits" : "wait"} for{" "}
      {circuit}, this one included. <a href={href("provers")}>{plural(demand.provers, "prover")}</a> with{" "}
      {plural(demand.slots, "slot")} {demand.provers === 1 ? "supports" : "support"} it, and{" "}
      {count(demand.leased)} of its tasks {demand.leased === 1 ? "is" : "are"} being proved.
    </p>
  );
}

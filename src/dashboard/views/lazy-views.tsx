/**
 * The lazily loaded views, which are all except the overview. They share one bundle, so once it has loaded,
 * switching views works even if the server is down.
 */
import type { ComponentType } from "preact";
import type { DetailProps, ViewName } from "../routes.ts";
import { CircuitView } from "./circuit.tsx";
import { CircuitsView } from "./circuits.tsx";
import { ClusterView } from "./cluster.tsx";
import { FileView } from "./file.tsx";
import { FilesView } from "./files.tsx";
import { LogView } from "./log.tsx";
import { ProverView } from "./prover.tsx";
import { ProversView } from "./provers.tsx";
import { SubmitView } from "./submit.tsx";
import { TaskView } from "./task.tsx";
import { TasksView } from "./tasks.tsx";

type LazyViewName = Exclude<ViewName, "overview">;

const lists: Readonly<Record<LazyViewName, ComponentType>> = {
  tasks: TasksView,
  circuits: CircuitsView,
  files: FilesView,
  provers: ProversView,
  cluster: ClusterView,
  log: LogView,
  submit: SubmitView,
};
const details: Partial<Readonly<Record<LazyViewName, ComponentType<DetailProps>>>> = {
  tasks: TaskView,
  circuits: CircuitView,
  files: FileView,
  provers: ProverView,
};

export function LaterView({ view, id }: { readonly view: LazyViewName; readonly id: string | undefined }) {
  const Detail = details[view];
  const List = lists[view];
  return id !== undefined && Detail !== undefined ? <Detail key={id} id={id} /> : <List />;
}

/** Checks who can read what: tenants see only their own data, and exports omit erased inputs. */
import assert from "node:assert/strict";
import { CIRCUITS, TENANTS } from "./model.ts";
import { textOf, WORKERS } from "./workers.ts";
import { type Move, outcomeOf, PRIVATE } from "./world.ts";

const LISTS = ["overview", "tasks?limit=500", "files", "workers", "circuits", "history"];
const TASK_VIEWS = ["", "/attempts", "/relatives", "/pipeline", "/proof"];

/** Reads everything that a tenant can ask for. The world searches each response for the other one's data. */
export const lookAround: Move = async (world) => {
  const { model, random } = world;
  const tenant = random.pick(TENANTS);
  const service = world.services[tenant];
  const ownTasks = model.tasks.filter(({ content }) => content.owner === tenant);
  const own = random.pick(ownTasks);
  const foreign = random.pick(model.tasks.filter((task) => !ownTasks.includes(task)));
  world.note("look around", tenant, own?.id, foreign?.id);
  const workerId = random.pick(WORKERS);
  const details = [`workers/${workerId}`, `tasks?worker_id=${workerId}`, `circuits/${random.pick(CIRCUITS)}`];
  const views = own === undefined ? [] : TASK_VIEWS.map((view) => `tasks/${own.id}${view}`);
  for (const path of [...LISTS, ...details, ...views]) await service.statusOf(`/api/v1/${path}`);
  for (const path of ["/events?include=system", "/status", "/metrics"]) await service.statusOf(path);

  const hidden = foreign === undefined ? [] : TASK_VIEWS.map((view) => `tasks/${foreign.id}${view}`);
  // Identical results share a file, even if their tasks have different owners.
  for (const file of [foreign?.file, foreign?.result?.file])
    if (file !== undefined && !ownTasks.some(({ result }) => result?.file.file_id === file.file_id))
      hidden.push(`files/${file.file_id}`);
  for (const path of hidden)
    assert.equal(await service.statusOf(`/api/v1/${path}`), 404, `${tenant} can read ${path}`);

  if (own?.result === undefined) return;
  const { file, text } = own.result;
  assert.equal(await textOf(service.client, file.file_id), text);
  assert.equal(await outcomeOf(service.client.files.delete(file.file_id)), "file-in-use");
};

/** Checks that an export contains the inputs of exactly the tasks that are neither proved nor sealed. */
export const searchExport: Move = async (world) => {
  world.note("search an export");
  const lines: string[] = [];
  for await (const line of world.site.operator.cluster.export()) lines.push(line);
  const exported = lines.join("\n").match(new RegExp(`${PRIVATE}\\w+-input-\\d+\\.`, "g"));
  const kept = world.model.tasks.filter(({ result, content }) => !result && !content.sealed);
  assert.deepEqual(new Set(exported), new Set(kept.map(({ content }) => content.secret)));
};

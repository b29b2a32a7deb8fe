/** Puts the files of a backup into the store before its import, and removes those that no import has claimed. */

import { z } from "zod";
import { PART_BYTES_MAX, restoreCleanup, restoredPart, restoreParameters } from "../../api/exports.ts";
import { fileId } from "../../api/files.ts";
import { problem, type Result } from "../../api/problem.ts";
import { markedObjects, restoreObject, unmarkObjects } from "../../files/restoring.ts";
import type { Bytes } from "../../files/store.ts";
import type { RestoreQuery, RestoreView } from "../../state-machine/views.ts";
import { storeOf } from "../file-store.ts";
import { json } from "../reply.ts";
import { createRoute, READ_PROBLEMS, type RequestContext, type Route } from "../route.ts";
import { stored } from "./files.ts";

const BYTES_TYPE = "application/octet-stream";
const PART_NAME = /^\d{1,4}\.[0-9a-f]{1,16}$/;

async function readRestore(context: RequestContext, query: RestoreQuery): Promise<Result<RestoreView>> {
  const read = await context.cluster.read({ type: "restore", ...query }, "linearizable");
  if (!read.ok) return read;
  const { result } = read.value;
  if (result) return { ok: true, value: result };
  return { ok: false, problem: problem("version-unknown", "a replica with older code cannot restore files") };
}

export const restoredFileRoutes: readonly Route[] = [
  createRoute({
    method: "PUT",
    path: "/api/v1/cluster/import/files/:file_id/:part",
    access: "operator",
    operationId: "restoreFilePart",
    tag: "Cluster",
    summary: "Put one part of a backup's file into the store",
    description:
      "Send all parts before the import, because imported tasks start at once. `part` is the name that the part has in the backup's folder. A request without a body only asks whether the store has the part. The route works only while the cluster accepts the import of this export, and it replaces no object.",
    query: restoreParameters,
    documentedBody: z.string().meta({ contentMediaType: BYTES_TYPE }),
    bodyType: BYTES_TYPE,
    responses: { 200: { description: "Says whether the store has the part.", body: restoredPart } },
    problems: [
      "no-file-store",
      "store-failed",
      "file-limit",
      "upload-too-slow",
      "group-not-empty",
      "hash-mismatch",
      ...READ_PROBLEMS,
    ],
    handle: async (context, { params: { file_id, part }, query: { export_id, sha256 } }) => {
      const store = await storeOf(context);
      if (!store.ok) return store.problem;
      if (!fileId.safeParse(file_id).success || !PART_NAME.test(part))
        return problem("invalid-request", "the path must name a part as the backup's folder files does");
      const { body, headers } = context.request;
      const bytes = body === null ? 0 : Number(headers.get("content-length") ?? Number.NaN);
      if (!(bytes <= PART_BYTES_MAX))
        return problem("invalid-request", `a part needs a Content-Length of at most ${PART_BYTES_MAX}`);
      const restore = await readRestore(context, { export_id });
      if (!restore.ok) return restore.problem;
      if (!restore.value.accepts_import)
        return problem(
          "group-not-empty",
          "files can be restored only while the cluster accepts their export",
        );
      const name = `${file_id}/${part}`;
      const object = { name, sha256, ...(bytes > 0 && { content: { body: body as Bytes, bytes } }) };
      const put = await stored(context, restoreObject(store.value, context.configuration.cluster_id, object));
      if (!put.ok) return put.problem;
      if (put.value === "occupied")
        return problem("hash-mismatch", `the store has other bytes in files/${name}: move that object away`);
      if (put.value === "damaged")
        return problem("hash-mismatch", `the bytes of files/${name} do not have the announced SHA-256`);
      // A host may have been added while the part was arriving. From now on, its object keeps further hosts out.
      const still = await storeOf(context);
      if (!still.ok) return still.problem;
      return json(context, 200, { stored: put.value === "stored" });
    },
  }),
  createRoute({
    method: "DELETE",
    path: "/api/v1/cluster/import/files",
    access: "operator",
    operationId: "cleanUpRestore",
    tag: "Cluster",
    summary: "End a restore of files",
    description:
      "Call this after the import, or to abandon it. It deletes the parts that were restored through this cluster and belong to none of its files. Objects that the store had before stay. Repeat the request until it is `done`.",
    responses: { 200: { description: "One step is done.", body: restoreCleanup } },
    problems: ["no-file-store", "store-failed", ...READ_PROBLEMS],
    handle: async (context) => {
      const store = await storeOf(context);
      if (!store.ok) return store.problem;
      const { cluster_id } = context.configuration;
      const marked = await stored(context, markedObjects(store.value, cluster_id));
      if (!marked.ok) return marked.problem;
      const idOf = (name: string): string => name.slice(0, name.indexOf("/"));
      const restore = await readRestore(context, { file_ids: marked.value.map(idOf) });
      if (!restore.ok) return restore.problem;
      const unused = marked.value.filter((name) => restore.value.unknown_files.includes(idOf(name)));
      const removed = await stored(context, unmarkObjects(store.value, cluster_id, marked.value, unused));
      if (!removed.ok) return removed.problem;
      return json(context, 200, { deleted: unused.length, done: marked.value.length === 0 });
    },
  }),
];

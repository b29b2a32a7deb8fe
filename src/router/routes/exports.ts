/** Exports the data of a cluster as JSON lines, and imports it into an empty cluster. */

import * as z from "zod";
import {
  backupReport,
  exportLine,
  exportParameters,
  importParameters,
  importResponse,
} from "../../api/exports.ts";
import { type Problem, problem, type Result } from "../../api/problem.ts";
import { validate } from "../../api/validation.ts";
import { dataSettings, remedies } from "../../config/data-settings.ts";
import { yieldToEventLoop } from "../../protocol/event-loop.ts";
import type { ExportLine } from "../../protocol/rpc.ts";
import { lineVersion } from "../../state-machine/versions.ts";
import { forwardStream, json, NO_CONTENT } from "../reply.ts";
import { linesOf, UnreadableBody } from "../request/request-body.ts";
import {
  createRoute,
  READ_HEADERS,
  READ_PROBLEMS,
  type RequestContext,
  type Route,
  WRITE_PROBLEMS,
} from "../route.ts";
import { outcomeOf, propose, requireRules } from "./requests.ts";

/**
 * The maximum length of an export line. A command is at most 1 MiB, but escaping can make its record longer.
 */
const LINE_CHARACTERS_MAX = 4 * 1_048_576;
/** The maximum number of lines and characters to send to the leader in one call. */
const CALL_LINES = 256;
const CALL_CHARACTERS = 1_048_576;

/** The progress of one import request. */
class Import {
  readonly #context: RequestContext;
  export_id: string | undefined;
  /**
   * How many lines the cluster has imported, including those from earlier requests. We learn this from the
   * first call.
   */
  imported = 0;
  done = false;
  /** Number of the last line that was read. */
  #line: number;
  /** Lines that have been read but not yet sent. `#first` is the line number of the first one. */
  #pending: ExportLine[] = [];
  #first = 0;
  /**
   * The state machine version that we know the cluster supports. We check it because an older leader would
   * store fields that it doesn't understand.
   */
  #rules = 1;
  #characters = 0;

  constructor(context: RequestContext, fromLine: number, exportId: string | undefined) {
    this.#context = context;
    this.#line = fromLine - 1;
    this.export_id = exportId;
  }

  async line(text: string): Promise<Problem | undefined> {
    if (text.trim() === "") return undefined;
    this.#line++;
    if (this.#line <= this.imported) return undefined;
    const item = parseLine(text);
    if (!item.ok) {
      // Import the lines before the invalid one, so that the client can continue there after it has corrected
      // the line.
      return (await this.send()) ?? this.#invalidLine(item.problem);
    }
    if (item.value.type === "export") {
      this.export_id ??= item.value.export_id;
      const changes = remedies(item.value.settings ?? {}, dataSettings(this.#context.configuration));
      if (changes.length > 0) {
        const detail = `this cluster would expose or delete data that the exported one protected: ${changes.join(", ")}, and then import it again`;
        return this.#invalidLine(problem("import-invalid", detail));
      }
    }
    if (this.export_id === undefined) {
      const detail =
        "the body does not start with an export's header line: send a complete export, or set export_id and from_line to send part of one";
      return problem("invalid-request", detail);
    }
    if (this.#pending.length === 0) this.#first = this.#line;
    this.#pending.push(item.value);
    this.#characters += text.length;
    const full = this.#pending.length >= CALL_LINES || this.#characters >= CALL_CHARACTERS;
    // Send the header line on its own, because the response tells us how many lines earlier requests already
    // imported, so that we can skip them.
    return full || item.value.type === "export" ? this.send() : undefined;
  }

  async send(): Promise<Problem | undefined> {
    const { export_id } = this;
    const items = this.#pending;
    if (items.length === 0 || export_id === undefined) return undefined;
    this.#pending = [];
    this.#characters = 0;
    const rules = Math.max(this.#rules, ...items.map(lineVersion));
    const tooOld = rules > this.#rules ? await requireRules(this.#context, rules) : undefined;
    if (tooOld !== undefined) return { ...tooOld, extra: { export_id, lines: this.imported } };
    this.#rules = rules;
    if (this.imported > 0) await yieldToEventLoop();
    const applied = await this.#context.cluster.import({ export_id, first: this.#first, items });
    const outcome = applied.ok ? outcomeOf(applied.value.outcome, "imported") : applied;
    if (!outcome.ok) return { ...outcome.problem, extra: { export_id, lines: this.imported } };
    this.imported = outcome.value.lines;
    this.done = outcome.value.done;
    return undefined;
  }

  #invalidLine({ detail, ...rest }: Problem): Problem {
    const { export_id, imported: lines } = this;
    return { ...rest, detail: `line ${this.#line}: ${detail}`, extra: { export_id, lines } };
  }
}

function parseLine(text: string): Result<ExportLine> {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return { ok: false, problem: problem("invalid-request", "the line is not valid JSON") };
  }
  const line = validate(exportLine, value);
  return line.ok ? { ok: true, value: line.value as ExportLine } : line;
}

export const exportRoutes: readonly Route[] = [
  createRoute({
    method: "GET",
    path: "/api/v1/cluster/export",
    access: "backup",
    operationId: "exportGroup",
    tag: "Cluster",
    summary: "Export events, operations, tasks and workers as JSON lines",
    description:
      "Streams a consistent snapshot taken at one log index. Each line is `{type, record}`. The first line has the type `export` and contains the log index, and the last has the type `end`. If that line is missing, the export is incomplete and you need to retry. This can happen if the data changes much faster than the client reads.\n\n" +
      "**The export contains secrets:** task inputs, blinding factors and lease IDs. It doesn't include idempotency keys, counters or cluster membership.\n\n" +
      "The `X-Founding-Id` header changes whenever a cluster is bootstrapped again, even with the same `CLUSTER_ID`. `X-Imported-Export` identifies the export from which the cluster was restored. `X-Reported-Backups` lists the latest report from each of up to 16 backup directories as `FOLDER_ID@MILLISECONDS`, newest first.",
    query: exportParameters,
    responses: {
      200: {
        description: "The export.",
        body: z.string(),
        type: "application/x-ndjson",
        headers: READ_HEADERS,
      },
    },
    problems: [...READ_PROBLEMS, "import-in-progress"],
    handle: async (context, { query }) => {
      const read = await context.cluster.export(query.consistency);
      return read.ok ? forwardStream(read.value) : read.problem;
    },
  }),
  createRoute({
    method: "POST",
    path: "/api/v1/cluster/backups",
    access: "backup",
    operationId: "reportBackup",
    tag: "Cluster",
    summary: "Report a finished backup",
    description:
      "Called by `troika backup`. The cluster shows a warning if the latest report is more than 26 hours old or reports missing files. Reports have no other effect.",
    body: backupReport,
    responses: { 204: { description: "The report is stored." } },
    problems: ["upgrade-pending", ...WRITE_PROBLEMS],
    handle: async (context, { body }) => {
      const noted = await propose(context, { type: "report-backup", ...body }, "done");
      return noted.ok ? NO_CONTENT : noted.problem;
    },
  }),
  createRoute({
    method: "POST",
    path: "/api/v1/cluster/import",
    access: "operator",
    operationId: "importGroup",
    tag: "Cluster",
    summary: "Import an export into an empty cluster",
    description:
      "The body is a complete export or, with `from_line` and `export_id`, part of one. Blank lines are not counted. Each line is imported only once, so you can resend a failed request and the import resumes where it stopped.\n\n" +
      "If the export's first line records settings that share less or keep more than this cluster's, it is rejected with 422 `import-invalid`.\n\n" +
      "During the import, new tasks, events and operations are rejected with 503 `import-in-progress`. If no line is imported for ten minutes, the cluster accepts them again. You can still resume the import until a client adds data, such as a task, or the retention period runs out. Either one permanently aborts the import.\n\n" +
      "Events keep their `seq`, tasks their IDs, and operations their `log_index`. Later operations receive higher, 15-digit indexes. Each imported lease is released unless its worker returns within two lease periods. Proofs are not verified again.",
    query: importParameters,
    documentedBody: z.string(),
    bodyType: "application/x-ndjson",
    responses: {
      200: { description: "The import is complete.", body: importResponse },
      202: {
        description: "Every line in the body was imported, and more are expected.",
        body: importResponse,
      },
    },
    problems: ["group-not-empty", "import-gap", "import-invalid", "upgrade-pending", ...WRITE_PROBLEMS],
    handle: async (context, { query: { from_line, export_id } }) => {
      const progress = new Import(context, from_line, export_id);
      try {
        for await (const text of linesOf(context.request, LINE_CHARACTERS_MAX)) {
          const failure = await progress.line(text);
          if (failure !== undefined) return failure;
        }
      } catch (error) {
        if (!(error instanceof UnreadableBody)) throw error;
        return problem("invalid-request", error.message, { extra: { lines: progress.imported } });
      }
      const failure = await progress.send();
      if (failure !== undefined) return failure;
      if (progress.export_id === undefined)
        return problem("invalid-request", "the body is empty: send an export");
      const { imported: lines, done } = progress;
      return json(context, done ? 200 : 202, { export_id: progress.export_id, lines, done });
    },
  }),
];

/** Exports and imports a cluster's data as a stream of lines, so that it never has to fit in memory. */
import type { Imported } from "../api/exports.ts";
import type { Channel } from "./channel.ts";
import type { ClusterCalls, ReadOptions } from "./client.ts";
import { badResponse, permanentError, reasonOf } from "./errors.ts";
import { bodyOf, json, linesOf, query } from "./paths.ts";
import { ofType } from "./responses.ts";

/** Limits for a single import request, which has to be resent in full if it fails. */
const PART_LINES = 1_024;
const PART_CHARACTERS = 2_000_000;
const PART_MS = 30_000;

/** Requests an export of `resource`, and resolves to its lines as soon as the response starts. */
export async function exportedLines(
  channel: Channel,
  resource: string,
  { consistency, signal, retry_for_ms }: ReadOptions = {},
): Promise<AsyncIterable<string>> {
  const response = await channel({
    method: "GET",
    path: `${resource}/export${query({ consistency })}`,
    streamed: true,
    expects: ofType("ndjson"),
    signal,
    retry_for_ms,
  });
  return linesOf(bodyOf(response));
}

export function backupCalls(channel: Channel): Pick<ClusterCalls, "export" | "import"> {
  return {
    async *export(options) {
      const lines = await exportedLines(channel, "/api/v1/cluster", options);
      let reason = "its last line is missing";
      try {
        for await (const line of lines) {
          yield line;
          if (line.startsWith('{"type":"end"')) return;
        }
      } catch (error) {
        options?.signal?.throwIfAborted();
        reason = reasonOf(error);
      }
      const message = `the export is incomplete: ${reason}`;
      throw badResponse(200, message);
    },

    async import(lines, { signal, retry_for_ms } = {}) {
      let imported: Imported | undefined;
      let read = 0;
      let text = "";
      const send = async (): Promise<Imported> => {
        const from =
          imported === undefined ? {} : { export_id: imported.export_id, from_line: imported.lines + 1 };
        const path = `/api/v1/cluster/import${query(from)}`;
        const bytes = await new Blob([text]).arrayBuffer();
        const headers = { "content-type": "application/x-ndjson" };
        return json(
          await channel({
            method: "POST",
            path,
            bytes,
            headers,
            expects: "lines",
            wait_ms: PART_MS,
            signal,
            retry_for_ms,
          }),
        );
      };
      for await (const line of typeof lines === "string" ? lines.split("\n") : lines) {
        const known = imported?.lines ?? 0;
        if (line.trim() === "" || ++read <= known) continue;
        text += `${line}\n`;
        if (read - known < PART_LINES && text.length < PART_CHARACTERS) continue;
        imported = await send();
        text = "";
      }
      if (imported === undefined || text !== "") imported = await send();
      if (imported.done) return imported;
      const message = `the export is truncated after line ${imported.lines}. To resume, import a complete copy`;
      throw permanentError("import-invalid", 202, message);
    },
  };
}

/** Watches `variables.json`, and tells the running Worker about changes that are waiting for a restart. */
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Configuration } from "../../src/config/configuration.ts";
import { NOTHING_PENDING, PENDING_FILE, type Pending } from "../../src/config/pending-settings.ts";
import { variables } from "../../src/config/variables.ts";
import { readVariables } from "../host-settings/settings.ts";
import { configurationIn } from "../tokens/secrets-file.ts";

const POLL_MS = 500;
/** The settings that require a restart, which is all of them except the tokens. */
const NAMES = Object.keys(variables.shape).filter((name) => name !== "TROIKA_TOKENS");
/**
 * What we report for an invalid file. We keep tasks and events, in case the broken edit was meant to extend
 * their retention.
 */
const INVALID: Pending = { changed: [], is_wrong: true, keeps_tasks: true, keeps_events: true };

type Values = Readonly<Record<string, string>>;

function pendingOf(changed: readonly string[], running: Configuration, edited: Configuration): Pending {
  const all = Number.POSITIVE_INFINITY;
  return {
    changed,
    keeps_tasks: edited.retention_ms > running.retention_ms,
    keeps_events: (edited.event_retention ?? all) > (running.event_retention ?? all),
    keeps_inputs: edited.input_retention === "until-deleted",
    operation_ttl_ms: edited.operation_ttl_ms,
    file_hold_ms: edited.file_hold_ms,
  };
}

/**
 * Starts polling the settings file, and returns a function that stops it.
 * @param directory The directory where we write the result for the Worker to read.
 */
export function watchSettings(
  file: string,
  running: Values,
  directory: string,
  say: (line: string) => void,
): () => void {
  const path = join(directory, PENDING_FILE);
  const configuration = configurationIn(file, running);
  let seen: string | undefined;
  let published: string | undefined;
  let lastValid = NOTHING_PENDING;

  /**
   * Returns the pending changes and a log message, or undefined if the file hasn't changed since the last
   * poll.
   */
  function checkFile(): readonly [Pending, line?: string] | undefined {
    const before = seen;
    seen = undefined;
    try {
      const edited = readVariables(file);
      seen = JSON.stringify(edited);
      if (seen === before) return undefined;
      const changed = NAMES.filter((name) => (edited[name] ?? "") !== (running[name] ?? ""));
      const pending = pendingOf(changed, configuration, configurationIn(file, edited));
      lastValid = changed.length === 0 ? NOTHING_PENDING : pending;
      if (changed.length === 0) return [NOTHING_PENDING];
      return [pending, `restart this host to apply the changes in ${file}: ${changed.join(", ")}`];
    } catch (error) {
      return [
        { ...lastValid, ...INVALID },
        `this host won't be able to restart until you fix its settings: ${(error as Error).message}`,
      ];
    }
  }

  function publish(): void {
    const [pending, line] = checkFile() ?? [];
    const text = JSON.stringify(pending);
    if (pending === undefined || text === published) return;
    writeFileSync(`${path}.new`, text);
    renameSync(`${path}.new`, path);
    published = text;
    if (line !== undefined) say(line);
  }
  publish();
  const timer = setInterval(() => {
    try {
      publish();
    } catch {
      // The disk may be full. The next poll tries again.
      seen = undefined;
    }
  }, POLL_MS).unref();
  return () => clearInterval(timer);
}

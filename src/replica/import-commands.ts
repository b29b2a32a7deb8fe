/** Turns a line of an export into the commands that import it. */

import { bytesOf } from "../protocol/codec.ts";
import type { ImportLine } from "../state-machine/commands.ts";
import { type Command, commandOf } from "../state-machine/index.ts";
import { ENTRY_BYTES_MAX } from "./limits.ts";

/**
 * Returns one command, or two for a task that doesn't fit in a log row. A task's input alone can almost fill a
 * row, and its attempts and public values can add more than a megabyte, so we send the input ahead.
 */
export function importCommands(line: Omit<ImportLine, "id" | "v">): readonly Command[] {
  const commandWith = (item: ImportLine["item"]) => commandOf({ ...line, item }, crypto.randomUUID());
  const whole = commandWith(line.item);
  if (line.item.type !== "task" || bytesOf(whole) <= ENTRY_BYTES_MAX) return [whole];
  const { input, ...record } = line.item.record;
  return [
    commandWith({ type: "input", task_id: record.task_id, input }),
    commandWith({ type: "task", record }),
  ];
}

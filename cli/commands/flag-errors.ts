/** Rewrites the cluster's validation errors so that they refer to the flag that the user typed. */
import type { Command } from "commander";
import { Problem } from "../../process/problem.ts";
import { ClientError } from "../../src/client/errors.ts";

/**
 * Maps API fields to flags, where their names differ. Don't list a flag such as --delay, whose unit differs
 * from its field's.
 */
const FLAGS: Readonly<Record<string, string>> = { worker_id: "--worker", tags: "--tag" };
const FIELD_POINTER = /^\/(filter\/)?(\w+)(?:\/(\d+))?$/;

/**
 * Replaces the field name in a validation error with the flag that set it. Returns any other error unchanged.
 */
export function withFlagName(error: unknown, command: Command): unknown {
  if (!(error instanceof Problem && error.cause instanceof ClientError)) return error;
  const [, filter, name = "", index] = FIELD_POINTER.exec(error.cause.errors[0]?.pointer ?? "") ?? [];
  const flag = FLAGS[name] ?? `--${name.replaceAll("_", "-")}`;
  const option = command.options.find(({ long }) => long === flag);
  if (option === undefined || command.getOptionValueSource(option.attributeName()) !== "cli") return error;
  const field = `${filter ? "filter." : ""}${name}${index ? `[${index}]` : ""}`;
  if (!error.message.startsWith(`${field} `)) return error;
  return new Problem(`${flag}${error.message.slice(field.length)}`, error.exitCode);
}

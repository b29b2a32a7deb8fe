/** Runs the CLI inside the test process, to avoid Node's startup time. */
import { vi } from "vitest";
import { resolveSynonyms } from "../../cli/commands/synonyms.ts";
import { warned } from "../../cli/connection/target.ts";
import { createProgram, run } from "../../cli/program.ts";

interface Printed {
  readonly output: string;
  readonly errors: string;
}

/** Runs a command and returns its output, along with what it threw if it failed. */
export async function outcomeOf(...typed: readonly string[]): Promise<Printed & { failure?: unknown }> {
  // A new process wouldn't remember the warnings of earlier commands.
  warned.clear();
  const printed = { output: "", errors: "" };
  const log = vi.spyOn(console, "log").mockImplementation((line = "") => {
    printed.output += `${line}\n`;
  });
  const error = vi.spyOn(console, "error").mockImplementation((line = "") => {
    printed.errors += `${line}\n`;
  });
  try {
    const argv = await resolveSynonyms(typed);
    const program = await createProgram(argv[0]);
    await run(program.configureOutput({ writeErr: (text) => console.error(text.trimEnd()) }), argv);
    return printed;
  } catch (failure) {
    return { ...printed, failure };
  } finally {
    log.mockRestore();
    error.mockRestore();
  }
}

/** Runs a command and returns its output. If the command fails, rejects with its `Problem`. */
export async function troika(...typed: readonly string[]): Promise<Printed> {
  const outcome = await outcomeOf(...typed);
  if ("failure" in outcome) throw outcome.failure;
  return outcome;
}

/** Runs a command as if standard output were a terminal of this width, and returns its output. */
export async function inTerminal(columns: number, ...typed: readonly string[]): Promise<string> {
  const before = { isTTY: process.stdout.isTTY, columns: process.stdout.columns };
  Object.assign(process.stdout, { isTTY: true, columns });
  try {
    return (await troika(...typed)).output;
  } finally {
    Object.assign(process.stdout, before);
  }
}

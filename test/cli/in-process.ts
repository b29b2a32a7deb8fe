/** Runs the CLI inside the test process, to avoid Node's startup time. */
import { vi } from "vitest";
import { resolveSynonyms } from "../../cli/commands/synonyms.ts";
import { createProgram, run } from "../../cli/program.ts";

/** Runs a command and returns its output. If the command fails, rejects with its `Problem`. */
export async function troika(...typed: readonly string[]): Promise<{ output: string; errors: string }> {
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
  } finally {
    log.mockRestore();
    error.mockRestore();
  }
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

/** Checks whether a command in the provers file can be started, without running it. */
import { existsSync } from "node:fs";
import { access, constants, stat } from "node:fs/promises";
import { basename, delimiter, isAbsolute, join, normalize } from "node:path";
import { readHead } from "../../process/files/read-head.ts";

/** The kernel reads at most this much of a script's shebang line. */
const FIRST_LINE_BYTES = 256;

const HAS_CRLF = "it has Windows (CRLF) line endings";
/**
 * Matches a program name that mistakenly includes arguments. A space alone isn't enough, because directory
 * names can contain spaces.
 */
const HAS_ARGUMENTS = /^[^/]*\s|\s(?:\{|--?\w)/;

const START_ERRORS: Readonly<Record<string, string>> = {
  ENOENT: "it wasn't found",
  EACCES: "permission denied",
  EISDIR: "it is a directory",
  ETXTBSY: "it is open for writing",
};

function remedyFor(program: string, reason: string, field: string): string {
  // Match EACCES as well as ENOENT, because a missing program causes EACCES if any directory in PATH is
  // unreadable.
  if (/ENOENT|EACCES/.test(reason) && HAS_ARGUMENTS.test(program))
    return `In "${field}", list the program and each argument as separate strings, because the command doesn't run in a shell`;
  if (reason.includes("EACCES")) return `Make it executable with \`chmod +x ${program}\``;
  if (reason === HAS_CRLF) return "Save it with LF line endings";
  if (reason.includes("ETXTBSY")) return "Wait until its file has been written";
  if (/ENOMEM|EAGAIN|E[MN]FILE/.test(reason))
    return "Check this machine's memory and its limits on processes and open files";
  return `Correct "${field}" in the pool's provers file`;
}

/**
 * Builds the error message for a program that couldn't be started, including a suggested fix.
 *
 * @param field The command's key in the provers file, such as "run".
 */
export function startFailureMessage(program: string, reason: string, field: string): string {
  // `reason` is either a bare error code or a Node error message that ends with the code.
  const code = reason.slice(reason.lastIndexOf(" ") + 1);
  return `${program} could not be started: ${START_ERRORS[code] ?? reason}. ${remedyFor(program, reason, field)}.`;
}

const INTERPRETER = /^(?:python[\d.]*|node|(?:ba|da|z)?sh|ruby|perl|bun)$/;
/**
 * Matches an absolute script path without placeholders. We require a file extension, because Node adds a
 * missing extension itself, so the path as written may not exist.
 */
const SCRIPT_PATH = /^\/[^{]*\.(?:py|sh|[cm]?[jt]s|rb|pl)$/;

/** Returns the argument that the program takes as its script, if the program is an interpreter. */
function scriptOf(program: string, args: readonly string[]): string | undefined {
  return INTERPRETER.test(basename(program)) ? args.find((argument) => argument !== "-u") : undefined;
}

/**
 * Finds arguments that appear to be paths relative to the provers file. They won't resolve, because commands
 * run in a different directory. `certain` is set if the argument is an interpreter's script. Any other
 * argument might refer to a different file that happens to have the same name.
 */
export function findRelativePaths(
  [program = "", ...args]: readonly string[],
  directory: string,
): readonly { readonly reason: string; readonly certain: boolean }[] {
  return args.flatMap((path) => {
    if (isAbsolute(path) || !/\w[./]\w|^\.\.?\/\w/.test(path) || !existsSync(join(directory, path)))
      return [];
    const reason = `A command starts in an empty directory, so ${basename(program)} will not find ${path}. Write "{folder}/${normalize(path)}" in the pool's provers file.`;
    return { reason, certain: path === scriptOf(program, args) };
  });
}

/**
 * Explains why a command can't be started and how to fix it, or returns undefined. It also checks an
 * interpreter's script, because a missing script would look like a failure of the task.
 */
export async function whyNotStartable(
  [program, ...args]: readonly string[],
  field: string,
  PATH: string | undefined,
): Promise<string | undefined> {
  if (program === undefined) return undefined;
  const script = scriptOf(program, args) ?? "";
  const isMissing = SCRIPT_PATH.test(script) && !existsSync(script);
  const startError = isMissing ? `its script ${script} is missing` : await findStartError(program, PATH);
  return startError && startFailureMessage(program, startError, field);
}

/** Returns the reason why the program can't be started, or undefined if we find none. */
export async function findStartError(program: string, PATH: string | undefined): Promise<string | undefined> {
  // Skip the check on Windows, which looks up programs differently, and for paths with placeholders, which
  // aren't expanded until a proof runs.
  if (process.platform === "win32" || program.includes("{")) return undefined;
  if (!program.includes("/") && PATH === undefined) return undefined;
  const paths = program.includes("/")
    ? [program]
    : (PATH ?? "").split(delimiter).map((directory) => join(directory, program));
  let startError = "ENOENT";
  for (const path of paths) {
    const code = await errorOf(path);
    if (code === undefined) return findInterpreterError(path);
    if (code === "EACCES" || code === "EISDIR") startError = code;
  }
  return startError;
}

async function errorOf(path: string): Promise<string | undefined> {
  try {
    await access(path, constants.X_OK);
    return (await stat(path)).isFile() ? undefined : "EISDIR";
  } catch (error) {
    return (error as NodeJS.ErrnoException).code;
  }
}

async function findInterpreterError(path: string): Promise<string | undefined> {
  // Skip the check if we can't open the file, because a binary can be executable without being readable.
  const buffer = await readHead(path, FIRST_LINE_BYTES).catch(() => undefined);
  if (buffer === undefined) return undefined;
  const [, interpreter] = /^#![ \t]*([^ \t\n\0]+)/.exec(buffer.toString()) ?? [];
  if (interpreter === undefined || !isAbsolute(interpreter) || (await errorOf(interpreter)) === undefined)
    return undefined;
  return interpreter.endsWith("\r") ? HAS_CRLF : `its interpreter ${interpreter} is missing`;
}

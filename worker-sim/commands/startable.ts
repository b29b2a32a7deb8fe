/** Whether a program of the operator can be started, found out without starting it. */
import { access, constants, open, stat } from "node:fs/promises";
import { delimiter, isAbsolute, join } from "node:path";

/** The kernel reads no more of a script's first line. */
const FIRST_LINE_BYTES = 256;

/** @param field the field of the PROVERS_FILE that names the program */
export function notStarted(program: string, reason: string, field: string): string {
  const remedy = reason.includes("EACCES")
    ? `Allow it with \`chmod +x ${program}\``
    : `Correct "${field}" in the PROVERS_FILE of the pool`;
  return `${program} could not be started: ${reason}. ${remedy}.`;
}

/** Why the program cannot be started; undefined if nothing speaks against it. */
export async function obstacleTo(program: string, PATH: string | undefined): Promise<string | undefined> {
  // Other systems have other rules, and a placeholder has its value only in a proof.
  if (process.platform === "win32" || program.includes("{")) return undefined;
  if (!program.includes("/") && PATH === undefined) return undefined;
  const paths = program.includes("/")
    ? [program]
    : (PATH ?? "").split(delimiter).map((folder) => join(folder, program));
  let obstacle = "ENOENT";
  for (const path of paths) {
    const code = await errorOf(path);
    if (code === undefined) return obstacleToInterpreter(path);
    if (code === "EACCES" || code === "EISDIR") obstacle = code;
  }
  return obstacle;
}

async function errorOf(path: string): Promise<string | undefined> {
  try {
    await access(path, constants.X_OK);
    return (await stat(path)).isFile() ? undefined : "EISDIR";
  } catch (error) {
    return (error as NodeJS.ErrnoException).code;
  }
}

async function obstacleToInterpreter(path: string): Promise<string | undefined> {
  // A binary need not be readable.
  const file = await open(path).catch(() => undefined);
  if (file === undefined) return undefined;
  const { buffer } = await file.read(Buffer.alloc(FIRST_LINE_BYTES)).finally(() => file.close());
  const [, interpreter] = /^#![ \t]*([^ \t\n\0]+)/.exec(buffer.toString()) ?? [];
  if (interpreter === undefined || !isAbsolute(interpreter) || (await errorOf(interpreter)) === undefined)
    return undefined;
  return interpreter.endsWith("\r")
    ? "its lines end with CRLF, and a script needs LF"
    : `its interpreter ${interpreter} is missing`;
}

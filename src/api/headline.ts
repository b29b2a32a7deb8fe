/** Summarizes an error, which may be an entire traceback, in one line. */

const LENGTH_MAX = 160;

export function truncate(line: string, length: number): string {
  const characters = [...line];
  return characters.length <= length ? line : `${characters.slice(0, length - 1).join("")}…`;
}

/**
 * Shortens a line, but keeps its last sentence if that leaves a third of the space for the rest. An error
 * states its cause first, and ends with its remedy.
 */
function truncateBeforeAdvice(line: string, length: number): string {
  const advice = line.slice(line.lastIndexOf(". ") + 1);
  const available = length - [...advice].length;
  if (advice === line || available < length / 3) return truncate(line, length);
  return truncate(line.slice(0, -advice.length), available) + advice;
}

/**
 * Joins an error's first and last lines, shortened to `length`. Rust and Node print the cause first, and
 * Python prints it last.
 */
export function headline(error: string, length = LENGTH_MAX, shorten = truncateBeforeAdvice): string {
  const [first = "", ...rest] = error.trim().split(/\s*[\r\n]\s*/);
  const last = rest.at(-1);
  if (last === undefined) return shorten(first, length);
  const between = rest.length > 1 ? " … " : " ";
  const available = length - between.length;
  const start = shorten(first, Math.max(Math.floor(available / 3), available - last.length));
  return `${start}${between}${shorten(last, available - start.length)}`;
}

/** Summarizes an error, which may be an entire traceback, in one line. */

const LENGTH_MAX = 160;

function truncate(line: string, length: number): string {
  const characters = [...line];
  return characters.length <= length ? line : `${characters.slice(0, length - 1).join("")}…`;
}

/**
 * Joins an error's first and last lines, truncated to `length`. Rust and Node print the cause first, and
 * Python prints it last.
 */
export function headline(error: string, length = LENGTH_MAX): string {
  const [first = "", ...rest] = error.trim().split(/\s*[\r\n]\s*/);
  const last = rest.at(-1);
  if (last === undefined) return truncate(first, length);
  const between = rest.length > 1 ? " … " : " ";
  const available = length - between.length;
  const start = truncate(first, Math.max(Math.floor(available / 3), available - last.length));
  return `${start}${between}${truncate(last, available - start.length)}`;
}

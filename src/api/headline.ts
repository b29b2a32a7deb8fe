/** One line for an error that may be a whole traceback. */

const LENGTH_MAX = 160;

function cut(line: string, length: number): string {
  const characters = [...line];
  return characters.length <= length ? line : `${characters.slice(0, length - 1).join("")}…`;
}

/** Keeps the first and the last line, because Rust and Node name the cause in the first, and Python in the last. */
export function headline(error: string, length = LENGTH_MAX): string {
  const [first = "", ...rest] = error.trim().split(/\s*[\r\n]\s*/);
  const last = rest.at(-1);
  if (last === undefined) return cut(first, length);
  const between = rest.length > 1 ? " … " : " ";
  const room = length - between.length;
  const start = cut(first, Math.max(Math.floor(room / 3), room - last.length));
  return `${start}${between}${cut(last, room - start.length)}`;
}

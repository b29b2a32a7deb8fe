// Lets helper threads reuse the WebAssembly that a proving thread has generated and compiled. Building it
// again would take each helper longer than its share of a proof.

/** Compiled modules and their memory layouts, by name. They never contain data from a key or a witness. */
export type SharedCode = Readonly<Record<string, object>>;

const code: Record<string, object> = {};

/**
 * Returns the code with this name, and builds it unless this thread already has it.
 *
 * @param build Must return a value that can be sent to another thread.
 */
export function compileOnce<Code extends object>(name: string, build: () => Code): Code {
  code[name] ??= build();
  return code[name] as Code;
}

/** Returns this thread's code. Another thread can pass it to `adoptCode`. */
export const sharedCode = (): SharedCode => code;

/** Adds another thread's code to this thread's. */
export function adoptCode(shared: SharedCode): void {
  for (const [name, built] of Object.entries(shared)) code[name] ??= built;
}

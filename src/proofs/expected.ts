// Compares the public inputs of a proof with those of its task.

/** The first difference, or undefined if all are equal. Accepts any value. */
export function difference(publicInputs: unknown, expected: readonly string[]): string | undefined {
  if (!Array.isArray(publicInputs) || publicInputs.length !== expected.length) {
    return `the public inputs are not a list of ${expected.length}`;
  }
  const different = expected.findIndex((signal, i) => signal !== publicInputs[i]);
  return different < 0 ? undefined : `public input ${different} is not the task's`;
}

/** Whether a proof was refused because it states something else than its task. The reasons of all systems end in these words. */
export function missesStatement(reason: string): boolean {
  return reason.endsWith(" not the task's");
}

/**
 * A fault in the code: a text that is replaced by another, and the test that must fail then. The text must
 * occur exactly once, so that a mutation which no longer fits the code is an error.
 */
export interface Mutation {
  readonly id: string;
  /** Numbers of the traps in `test/raft/README.md` to which it belongs, for faults in the core. */
  readonly traps?: readonly number[];
  /** A description of the fault; outside the core, of what a user would see. */
  readonly fault: string;
  /** In `src`, `worker-sim` or `drop-in`; the path starts at the project's folder. */
  readonly file: string;
  readonly before: string;
  readonly after: string;
  readonly killer: Killer;
}

/** What must fail once the fault is in. */
export type Killer =
  /** A test by its file's path from the project's folder, and its title in the source; `%s` matches any text. */
  | { readonly type: "test"; readonly file: string; readonly title: string }
  /** One of the first `seeds` runs of the simulation. */
  | { readonly type: "simulator"; readonly seeds: number };

export function test(file: string, title: string): Killer {
  return { type: "test", file, title };
}

/** The source with the fault. Throws unless `before` occurs exactly once. */
export function mutated(source: string, { id, file, before, after }: Mutation): string {
  const parts = source.split(before);
  if (parts.length !== 2) {
    throw new Error(
      `mutation "${id}" must find its text exactly once in ${file}, found it ${parts.length - 1} times:\n${before}`,
    );
  }
  return parts.join(after);
}

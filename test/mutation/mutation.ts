/**
 * A deliberate bug: a text replacement in one file, and the test that must catch it. `before` must occur
 * exactly once, so that a mutation that no longer matches the code is reported as an error.
 */
export interface Mutation {
  readonly id: string;
  /** For faults in the Raft core, the numbers of the related traps in `test/raft/README.md`. */
  readonly traps?: readonly number[];
  /** A description of the fault. Outside the Raft core, it describes the symptom that a user would see. */
  readonly fault: string;
  /** The file to mutate, relative to the project's root. */
  readonly file: string;
  readonly before: string;
  readonly after: string;
  readonly killer: Killer;
}

/** The check that must fail when the fault is injected. */
export type Killer =
  /**
   * A test, identified by its path from the project's root and its title as written in the source. `%s`
   * matches any text.
   */
  | { readonly type: "test"; readonly file: string; readonly title: string }
  /** One of the first `seeds` runs of the simulation. */
  | { readonly type: "simulator"; readonly seeds: number };

export function test(file: string, title: string): Killer {
  return { type: "test", file, title };
}

/** Applies a mutation to `source`. Throws unless `before` occurs exactly once. */
export function applyMutation(source: string, { id, file, before, after }: Mutation): string {
  const parts = source.split(before);
  if (parts.length !== 2) {
    throw new Error(
      `mutation "${id}" must find its text exactly once in ${file}, found it ${parts.length - 1} times:\n${before}`,
    );
  }
  return parts.join(after);
}

/**
 * Every field of a task's request, with what router, client, command line and dashboard must know about it. The table imports nothing,
 * so that client and dashboard stay small. `router/compute/submitted-task.ts` has the compiler compare it with the schemas.
 */

/** Every trait is required, so a new option gets no behaviour by default. */
export interface OptionFacts {
  /** Requests that differ in it are different tasks, so a misspelling is refused. Other options only schedule or label a task. */
  readonly decides_result: boolean;
  /** `seal()` sends it as it is. Any other field could be a secret in the wrong place. */
  readonly clear: boolean;
  /** A released cluster would ignore it and prove another task, so the client sends it to a path that ends with `/strict`. */
  readonly needs_strict: boolean;
}

const SCHEDULING = { decides_result: false, clear: true, needs_strict: false } as const;

export const TASK_OPTIONS = {
  input: { decides_result: true, clear: false, needs_strict: false },
  expect: { decides_result: true, clear: true, needs_strict: false },
  files: { decides_result: true, clear: false, needs_strict: false },
  after: { decides_result: true, clear: false, needs_strict: true },
  sealed: { decides_result: true, clear: false, needs_strict: true },
  name: { decides_result: false, clear: false, needs_strict: false },
  priority: SCHEDULING,
  max_attempts: SCHEDULING,
  max_runtime_ms: SCHEDULING,
  tags: SCHEDULING,
  requires: SCHEDULING,
  delay_ms: SCHEDULING,
  deadline: SCHEDULING,
} as const satisfies Record<string, OptionFacts>;

export type OptionName = keyof typeof TASK_OPTIONS;

/** The options whose trait has this value. */
export type OptionWith<Trait extends keyof OptionFacts, Value extends boolean = true> = {
  [Name in OptionName]: (typeof TASK_OPTIONS)[Name][Trait] extends Value ? Name : never;
}[OptionName];

export const OPTION_NAMES: readonly string[] = Object.keys(TASK_OPTIONS);

export function optionsWith(trait: keyof OptionFacts, value = true): readonly string[] {
  return Object.entries(TASK_OPTIONS).flatMap(([name, facts]) => (facts[trait] === value ? [name] : []));
}

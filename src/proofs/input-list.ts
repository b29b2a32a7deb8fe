/**
 * A circom circuit's input list has the name and length of every input, public or private. It only helps
 * people to write an input and to understand a failure. No task is ever validated against it.
 */

export interface ListedInput {
  readonly name: string;
  /** The number of values, with arrays flattened. */
  readonly count: number;
}

/** Formats an input like its declaration in circom: `salt` or `balances[4]`. */
export function declarationOf({ name, count }: ListedInput): string {
  return count === 1 ? name : `${name}[${count}]`;
}

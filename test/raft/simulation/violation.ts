/** A broken invariant. */
export class Violation extends Error {
  /** The same text for every violation of this invariant. */
  readonly invariant: string;
  /** Replicas whose events explain the violation; empty for all. */
  readonly concerned: readonly string[];

  constructor(invariant: string, detail: string, concerned: readonly string[] = []) {
    super(detail);
    this.name = "Violation";
    this.invariant = invariant;
    this.concerned = concerned;
  }
}

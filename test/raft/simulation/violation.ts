/** A broken invariant. */
export class Violation extends Error {
  /** Identifies the invariant. Unlike the message, it is the same for every violation of it. */
  readonly invariant: string;
  /** The replicas whose events are relevant to the violation. An empty list means all of them. */
  readonly concerned: readonly string[];

  constructor(invariant: string, detail: string, concerned: readonly string[] = []) {
    super(detail);
    this.name = "Violation";
    this.invariant = invariant;
    this.concerned = concerned;
  }
}

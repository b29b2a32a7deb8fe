/** Thrown when the simulation detects that an invariant is violated. */
export class Violation extends Error {
  /**
   * The invariant's name. Unlike `message`, it contains no details of the run, so violations can be compared
   * by it.
   */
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

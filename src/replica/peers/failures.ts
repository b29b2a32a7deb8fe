/** Error types for failed calls to other replicas. */

/** The peer responded, but rejected our messages. */
export class PeerRefusalError extends Error {
  /** Whether the peer will keep rejecting them. */
  readonly permanent: boolean;

  constructor(detail: string, permanent: boolean) {
    super(detail);
    this.permanent = permanent;
  }
}

/**
 * The connection was refused or reset, usually because the peer's process has exited. Timeouts don't cause
 * this error.
 */
export class NoConnection extends Error {}

/** Why a call to another replica failed. */

/** The peer has answered that it takes no messages. */
export class PeerRefusalError extends Error {
  /** The peer will never take messages. */
  readonly permanent: boolean;

  constructor(detail: string, permanent: boolean) {
    super(detail);
    this.permanent = permanent;
  }
}

/** The connection was refused or broken, as when the process of the peer has ended. A peer that is only slow or silent does not cause it. */
export class NoConnection extends Error {}

/** What the operator asks of `hosts install`. */

export interface InstallOptions {
  /** An invitation, or a host's directory from `hosts init`. */
  readonly directory?: string | undefined;
  readonly publicName?: readonly string[];
  readonly publicPort?: number;
  readonly variables?: string;
  readonly backupTo?: string;
  readonly restore?: string;
  readonly rehearsal?: boolean;
  readonly reuseBucket?: boolean;
  readonly acceptLoss?: boolean;
  readonly force?: boolean;
  readonly dryRun?: boolean;
  /** A new address of this host for other hosts. It is no flag: `hosts invite` gives it to a single server. */
  readonly peerAddress?: string;
}

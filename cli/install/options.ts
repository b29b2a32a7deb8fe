/** The command-line options of `hosts install`. */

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
  /**
   * A new peer address for this host. There is no flag for it; `hosts invite` sets it for a single server.
   */
  readonly peerAddress?: string;
}

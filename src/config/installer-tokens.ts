/** Recognizes the installer's tokens by their names. */

/**
 * Whether this is a name that the installer uses for root's token or the backup job's. These tokens may
 * differ between hosts, so they are excluded from the digest that hosts use to compare their tokens. The
 * previous release computes the same digest during an upgrade, so this rule can't change.
 */
export const isInstallerToken = (name: string): boolean =>
  /^(?:admin|nightly-backup)(?:-coordinator-\d+)?(?:-\d+)?$/.test(name);
/**
 * Whether this is an installer token that belongs to one host of a multi-host cluster, and is only used
 * there.
 */
export const endsWithHost = (name: string): boolean =>
  isInstallerToken(name) && name.includes("-coordinator-");
/**
 * Whether this is root's token from a single-server installation. People and applications use it too, so it
 * stays valid when hosts are added.
 */
export const isFirstAdmin = (name: string): boolean => /^admin(?:-\d+)?$/.test(name);

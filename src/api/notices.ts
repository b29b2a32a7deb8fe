/** Warnings about a state that an operator has chosen and may keep. They are shown, but don't fail a monitor. */

export const ONLY_ONE_VOTER = "the cluster has only one voter, so it cannot tolerate any failure";
export const NOT_FINALIZED =
  "the upgrade is not finalized, so the newest features are disabled and you can still roll back to 0.17.0. Once all replicas run this release, run `troika cluster finalize`";
export const KEEPS_VERSIONS =
  "the bucket has versioning enabled, so deleted files are only hidden. Make sure that a lifecycle rule expires noncurrent versions";

/** Compares only the first clause, because the previous release's leader ends its sentences differently. */
export function isNotice(warning: string): boolean {
  const firstClause = (text: string) => text.split(",", 1)[0];
  return [ONLY_ONE_VOTER, NOT_FINALIZED, KEEPS_VERSIONS].map(firstClause).includes(firstClause(warning));
}

/**
 * The titles of findings about a state that an operator has chosen and may keep. A monitor of 0.17.0 recognizes
 * them by their first clause.
 */

export const ONLY_ONE_VOTER = "the cluster has only one voter, so it cannot tolerate any failure";
export const NOT_FINALIZED =
  "the upgrade is not finalized, so the newest features are disabled and you can still roll back to 0.18.0. Once all replicas run this release, run `troika cluster finalize`";
export const KEEPS_VERSIONS =
  "the bucket has versioning enabled, so deleted files are only hidden. Make sure that a lifecycle rule expires noncurrent versions";

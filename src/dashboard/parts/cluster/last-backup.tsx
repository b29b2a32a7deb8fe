import { Age } from "../basics.tsx";

/**
 * Shows when the last backup succeeded. Renders nothing if no backup has succeeded, because the cluster's
 * warnings already cover missing backups.
 */
export function LastBackup({ at }: { readonly at: string | undefined }) {
  return at === undefined ? null : (
    <p class="muted">
      Last successful backup: <Age of={at} />
    </p>
  );
}

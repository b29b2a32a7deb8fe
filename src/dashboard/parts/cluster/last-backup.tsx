import { Age } from "../basics.tsx";

/**
 * Shows when the last backup succeeded. Renders nothing if there is none, because the cluster's warnings
 * cover that case.
 */
export function LastBackup({ at }: { readonly at: string | undefined }) {
  return at === undefined ? null : (
    <p class="muted">
      Last successful backup: <Age of={at} />
    </p>
  );
}

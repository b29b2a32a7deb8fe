/**
 * Shows a worker's labels or a task's required labels, in the `name=value` format of the pool's `LABELS`
 * setting.
 */
export function Labels({ of = {} }: { readonly of: Readonly<Record<string, string>> | undefined }) {
  return (
    <span class="labels">
      {Object.entries(of).map(([name, value]) => (
        <span key={name}>
          {name}={value}
        </span>
      ))}
    </span>
  );
}

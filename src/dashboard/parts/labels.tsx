/** What a worker has or a task requires, spelled as in the pool's `LABELS`. */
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

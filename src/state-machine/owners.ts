/**
 * Ownership of records. The owner is the name of the token that created the record. Without configured
 * tokens, records have no owner, and every caller may see and change them.
 */

/** Identifies the token that made a request. */
export interface Caller {
  /** Name of the token. */
  readonly owner: string;
  /** Set if the caller may modify other owners' records. */
  readonly operator?: true;
  /** Set if the caller is an isolated tenant, which can't see other owners' records. */
  readonly separate?: true;
  /** The token is limited to the circuits whose names match one of these patterns. */
  readonly circuits?: readonly string[];
}

export interface WithCaller {
  /** The caller. Omitted if no tokens are configured, or if the leader proposed the command itself. */
  readonly by?: Caller;
}

export interface Owned {
  /** Name of the token that created the record. */
  readonly owner?: string;
}

export function mayChange({ owner }: Owned, by: Caller | undefined): boolean {
  return by === undefined || by.operator === true || owner === undefined || owner === by.owner;
}

/** Matches a name against a pattern in which `*` is a wildcard for any text. */
function matches(pattern: string, name: string): boolean {
  const [first = "", ...middle] = pattern.split("*");
  const last = middle.pop();
  if (last === undefined) return name === first;
  if (!name.startsWith(first)) return false;
  let at = first.length;
  for (const part of middle) {
    const found = name.indexOf(part, at);
    if (found < 0) return false;
    at = found + part.length;
  }
  return name.slice(at).endsWith(last);
}

export function mayUseCircuit(circuit: string, by: Pick<Caller, "circuits"> | undefined): boolean {
  return by?.circuits?.some((pattern) => matches(pattern, circuit)) ?? true;
}

/**
 * Whether the caller may see a record. A token that is limited to circuits sees only records of those
 * circuits, plus its own records that have no circuit.
 */
export function maySee(
  record: Owned & { readonly circuit?: string | undefined },
  by: Caller | undefined,
): boolean {
  if (by?.circuits !== undefined) {
    const { circuit, owner } = record;
    if (circuit === undefined ? owner !== by.owner : !mayUseCircuit(circuit, by)) return false;
  }
  return by?.separate !== true || mayChange(record, by);
}

const NAMES_MAX = 10_000;
const names = new Map<string, string>();

/** Interns an owner name to save memory. */
export function internName(owner: string): string {
  const known = names.get(owner);
  if (known !== undefined) return known;
  if (names.size < NAMES_MAX) names.set(owner, owner);
  return owner;
}

/**
 * Returns the `owner` field for a new or updated record. An existing owner is preserved, even if an operator
 * makes the change.
 */
export function ownedBy(by: Caller | undefined, before?: Owned): Owned {
  const owner = before?.owner ?? by?.owner;
  return owner === undefined ? {} : { owner: internName(owner) };
}

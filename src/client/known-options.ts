/** Rejects the options that a function doesn't understand, because ignoring one could do the wrong thing. */
import { notSent } from "./encode.ts";
import { tagOf } from "./snapshot.ts";

/**
 * Lists the names of some options. The compiler rejects a list that misses one, so a new option can't be
 * forgotten. Mark a name `DEFINED` if a missing value must not count as an omitted option.
 */
export type KnownOptions<Options> = { readonly [Name in keyof Options]-?: typeof ANY | typeof DEFINED };

export const ANY = 1;
export const DEFINED = 2;

/**
 * Throws unless `options` is omitted, or an object in which only known names have a value.
 *
 * @param owner The function's name.
 * @param remedy Ends the message about an unknown name.
 */
export function checkOptions(
  owner: string,
  options: unknown,
  known: KnownOptions<Record<string, unknown>>,
  remedy = "",
): void {
  // A controller can stand in for `{ signal }`, as it can for `fetch`.
  if (
    options === undefined ||
    options === null ||
    (tagOf(options) === "AbortController" && "signal" in known)
  )
    return;
  const names = Object.keys(known).join(", ");
  if (tagOf(options) !== "Object") throw notSent(`the options of ${owner} must be an object with ${names}`);
  for (const name in options) {
    const value: unknown = Object(options)[name];
    if (!Object.hasOwn(known, name) && value !== undefined)
      throw notSent(`${owner} has no option ${JSON.stringify(name)}; use one of ${names}${remedy}`);
    if (known[name] === DEFINED && (value === undefined || value === null))
      throw notSent(`${name} is ${value}; pass a value, or omit it if ${owner} shouldn't filter by it`);
  }
}

/** Throws if a function has received anything after its options. */
export function refuseSurplus(owner: string, surplus: readonly unknown[]): void {
  if (surplus.some((given) => given !== undefined))
    throw notSent(`${owner} has too many arguments; pass its options as one object`);
}

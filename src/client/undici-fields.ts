/** Reads one of undici's private, symbol-keyed fields. */
export function fieldOf(owner: unknown, name: string): unknown {
  const fields = Object(owner);
  const key = Object.getOwnPropertySymbols(fields).find(({ description }) => description === name);
  return key && fields[key];
}

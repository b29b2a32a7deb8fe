/**
 * Generates a UUIDv7 for a task or file. These IDs start with a timestamp, so new rows are appended to the
 * end of their tables.
 */

export function newTimedId(): string {
  const ms = Date.now().toString(16).padStart(12, "0");
  return `${ms.slice(0, 8)}-${ms.slice(8)}-7${crypto.randomUUID().slice(15)}`;
}

/**
 * Returns the creation time in a UUIDv7. Returns undefined for other versions, such as the random IDs that
 * files had before 0.6.0.
 */
export function timeOfId(id: string): string | undefined {
  if (id[14] !== "7") return undefined;
  return new Date(Number.parseInt(id.slice(0, 8) + id.slice(9, 13), 16)).toISOString();
}

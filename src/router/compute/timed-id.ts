/** Ids of tasks and files are UUIDs of version 7. They begin with the time, so new rows are added at the end of the tables. */

export function newTimedId(): string {
  const ms = Date.now().toString(16).padStart(12, "0");
  return `${ms.slice(0, 8)}-${ms.slice(8)}-7${crypto.randomUUID().slice(15)}`;
}

/** When the id was made. Undefined for another version, such as the random ids that files had before release 0.6.0. */
export function timeOfId(id: string): string | undefined {
  if (id[14] !== "7") return undefined;
  return new Date(Number.parseInt(id.slice(0, 8) + id.slice(9, 13), 16)).toISOString();
}

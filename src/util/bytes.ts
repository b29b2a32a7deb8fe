/** Formats sizes for people to read. Units are decimal. */

/** Formats an exact count. */
export function byteCount(bytes: number): string {
  return bytes === 1 ? "1 byte" : `${bytes} bytes`;
}

export function megabytes(bytes: number): string {
  return `${(bytes / 1e6).toFixed(1)} MB`;
}

export function gigabytes(bytes: number): string {
  return `${(bytes / 1e9).toFixed(1)} GB`;
}

/**
 * Formats a size in B, kB, MB or GB. For progress lines, use {@link megabytes} instead, so that the unit
 * doesn't change midway.
 */
export function fileSize(bytes: number): string {
  if (bytes < 1e3) return `${bytes} B`;
  if (bytes < 1e6) return `${(bytes / 1e3).toFixed(1)} kB`;
  return bytes < 1e9 ? megabytes(bytes) : gigabytes(bytes);
}

/** A body shorter than this is sent in about one round trip, even over a slow link. */
const STEP_CHARACTERS = 32_000;
/**
 * The time to send `STEP_CHARACTERS` at 400 kbit/s, which assumes that a leader shares a 1 Mbit/s link
 * between two followers.
 */
const STEP_MS = 640;

/**
 * Returns how much to add to a request's timeout so that a JSON body of this length can cross a slow link.
 * Returns zero for small bodies.
 */
export function transferTimeMs(characters: number): number {
  return Math.floor(characters / STEP_CHARACTERS) * STEP_MS;
}

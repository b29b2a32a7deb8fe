/** A text below this length is sent in about one round trip, also over a thin line. */
const STEP_CHARACTERS = 32_000;
/** 400 kbit/s: a line of 1 Mbit/s that a leader shares among two followers. */
const STEP_MS = 640;

/** How long a JSON text of this length may take on a thin line, in addition to a call's usual timeout. Zero for a short text. */
export function transferMs(characters: number): number {
  return Math.floor(characters / STEP_CHARACTERS) * STEP_MS;
}

/**
 * Sanitizes untrusted text for terminals, logs and web pages, so that it can't move the cursor, forge a log
 * line or reorder the surrounding text.
 */

/** Matches C0 and C1 controls, DEL, bidirectional controls, and line and paragraph separators. */
const CONTROLS = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;
/**
 * Matches terminal escape sequences, such as those that change colors, move the cursor or set the window
 * title.
 */
// biome-ignore lint/suspicious/noControlCharactersInRegex: these are what it finds
const SEQUENCES = /\x1b\[[0-?]*[ -/]*[@-~]|\x1b\][^\x07\x1b\n]*(?:\x07|\x1b\\)/g;
const SHORT: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/**
 * Escapes control characters, including newlines. It uses JSON's escape syntax, so a line of JSON still
 * parses to the same value.
 */
export function printable(text: string): string {
  return text.replace(
    CONTROLS,
    (control) => SHORT[control] ?? `\\u${control.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/** Removes escape sequences and control characters, except newlines and tabs. */
export function withoutControls(text: string): string {
  return text
    .replace(SEQUENCES, "")
    .replace(/\r\n?/g, "\n")
    .replace(CONTROLS, (control) => (control === "\n" || control === "\t" ? control : ""));
}

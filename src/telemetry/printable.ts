/** Text of other people for terminals, logs and pages: it must not move the cursor, forge a line, or reorder what is around it. */

/** C0, DEL, C1, bidirectional controls, and the separators of lines and paragraphs. */
const CONTROLS = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;
/** Colours and cursor movements, and commands such as the one that sets a window's title. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: these are what it finds
const SEQUENCES = /\x1b\[[0-?]*[ -/]*[@-~]|\x1b\][^\x07\x1b\n]*(?:\x07|\x1b\\)/g;
const SHORT: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/** One line, with controls escaped as in JSON. So one line of JSON keeps its value. */
export function printable(text: string): string {
  return text.replace(
    CONTROLS,
    (control) => SHORT[control] ?? `\\u${control.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/** Keeps lines and tabs, and drops all other controls. */
export function withoutControls(text: string): string {
  return text
    .replace(SEQUENCES, "")
    .replace(/\r\n?/g, "\n")
    .replace(CONTROLS, (control) => (control === "\n" || control === "\t" ? control : ""));
}

/** Keyboard shortcuts. Single keys can be turned off, because speech input triggers them by accident. */
import { signal } from "@preact/signals";

export interface Shortcut {
  /** One key, or two that are pressed one after the other, like `g t`. */
  readonly keys: string;
  readonly what: string;
  readonly run: () => void;
}

const SETTING = "troika.keys";
const SEQUENCE_MS = 1_000;

export const enabled = signal(localStorage.getItem(SETTING) !== "off");

export function setEnabled(on: boolean): void {
  enabled.value = on;
  localStorage.setItem(SETTING, on ? "on" : "off");
}

export const shortcuts = signal<readonly Shortcut[]>([]);

/** Registers shortcuts, and returns a function that removes them. */
export function addShortcuts(...added: readonly Shortcut[]): () => void {
  shortcuts.value = [...shortcuts.peek(), ...added];
  return () => {
    shortcuts.value = shortcuts.peek().filter((one) => !added.includes(one));
  };
}

function isTyping(target: EventTarget | null): boolean {
  return (
    target instanceof HTMLElement &&
    target.closest("input:not([type=checkbox]), textarea, select, [contenteditable]") !== null
  );
}

export function listenToKeys(): void {
  let first = "";
  let firstAt = 0;
  addEventListener("keydown", (event) => {
    const { key, ctrlKey, metaKey, altKey, target } = event;
    if (!enabled.peek() || ctrlKey || metaKey || altKey || isTyping(target)) return;
    if (document.querySelector("dialog[open]") !== null) return;
    const sequence = Date.now() - firstAt < SEQUENCE_MS ? `${first} ${key}` : key;
    // A sequence such as `g t` takes precedence over `t`, and a view's shortcuts take precedence over global
    // ones.
    const found =
      shortcuts.peek().findLast(({ keys }) => keys === sequence) ??
      shortcuts.peek().findLast(({ keys }) => keys === key);
    first = found === undefined ? key : "";
    firstAt = Date.now();
    if (found === undefined) return;
    event.preventDefault();
    found.run();
  });
}

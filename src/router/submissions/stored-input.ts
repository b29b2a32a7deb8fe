/** Chooses whether the replicas keep a task's input parsed, or as JSON text. */
import { hasExactNumbers, writeExactJson } from "../../util/exact-numbers.ts";
import { utf8Length } from "../../util/utf8.ts";

/** An input with at most this many objects, lists and field names takes little memory, whatever its shape. */
const FEW_STRUCTURES = 64;
/** With fewer characters than this for each of them, an input takes several times its size once it is parsed. */
const CHARACTERS_PER_STRUCTURE = 16;
/** Text is escaped in the log. Up to this size, it leaves space in its command for the largest statement. */
const ESCAPED_BYTES_MAX = 1_470_000;

/** Counts the objects, lists and field names in a value. */
function structuresIn(value: unknown): number {
  if (typeof value !== "object" || value === null) return 0;
  const parts: readonly unknown[] = Array.isArray(value) ? value : Object.values(value);
  return parts.reduce(
    (sum: number, part) => sum + structuresIn(part),
    parts === value ? 1 : 1 + parts.length,
  );
}

/**
 * Returns a registered circuit's input in the form in which the replicas keep it. That is JSON text if parsing
 * would round its numbers, or would take many times its size, because the replicas' limits count only bytes.
 */
export function storedInput(input: unknown): unknown {
  if (hasExactNumbers(input)) return writeExactJson(input);
  const structures = structuresIn(input);
  if (structures <= FEW_STRUCTURES) return input;
  const text = writeExactJson(input);
  if (text.length >= structures * CHARACTERS_PER_STRUCTURE) return input;
  return utf8Length(JSON.stringify(text)) <= ESCAPED_BYTES_MAX ? text : input;
}

// JSON whose numbers keep their value. `JSON.parse` rounds each number to a double, but other languages write integers of 64 bits
// and more. A reviver sees the digits only from Node 21 on, and takes half a second for 1 MB of numbers.

const NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/;
/** A text without any of these has only small integers. */
const DOUBTFUL = /\d[.eE]|\d{16}|-0/;

const PARTS_MAX = 4_096;
/** Equal numbers up to this length share an object, because a text can have a million of them. */
const SHORT_LENGTH = 6;

const { rawJSON } = JSON as { readonly rawJSON?: (text: string) => unknown };

/** Present while {@link withDigits} runs: what stands in for each text, and the texts in their order. */
let writing: { mark?: string; readonly texts: string[] } | undefined;

function markFor(text: string): string {
  if (writing === undefined) throw new TypeError("this value can be written only by writeExactJson");
  // The mark is random, so that no string of the value equals it.
  writing.mark ??= `n${crypto.getRandomValues(new BigUint64Array(1))[0]?.toString(36)}`;
  writing.texts.push(text);
  return writing.mark;
}

/** A value that {@link writeExactJson} writes as this text, which must be valid JSON. */
export function verbatim(text: string): { toJSON(): string } {
  return { toJSON: () => markFor(text) };
}

/** A number of a JSON text as it was written. */
export class ExactNumber {
  readonly text: string;

  /** @throws {SyntaxError} if JSON has no such number */
  constructor(text: string) {
    if (!NUMBER.test(text)) throw new SyntaxError("the text is not a JSON number");
    this.text = text;
  }

  toString(): string {
    return this.text;
  }

  toJSON(): unknown {
    return writing === undefined && rawJSON !== undefined ? rawJSON(this.text) : markFor(this.text);
  }
}

/** Runs a function that calls `JSON.stringify`, and gives each {@link ExactNumber} its digits in the result. */
export function withDigits(stringify: () => string): string {
  const outer = writing;
  const own: typeof writing = { texts: [] };
  writing = own;
  try {
    const text = stringify();
    let next = 0;
    return own.mark === undefined ? text : text.replaceAll(`"${own.mark}"`, () => own.texts[next++] ?? "");
  } finally {
    writing = outer;
  }
}

/** As `JSON.stringify`, and writes an {@link ExactNumber} without quotes. */
export function writeExactJson(value: unknown, indent?: number): string {
  return withDigits(() => JSON.stringify(value, undefined, indent));
}

/** The digits from the first to the last that is not zero. */
function significant(number: string): string {
  const [mantissa = ""] = number.split(/e/i);
  return /[1-9](?:\d*[1-9])?/.exec(mantissa.replace(".", ""))?.[0] ?? "";
}

/**
 * Whether `JSON.parse` and `JSON.stringify` would make another number of it. `1.10` stays the same as `1.1`. An integer must stay
 * one, because a prover that expects 1000000000000000000000 cannot read `1e+21`.
 */
export function changesValue(number: string): boolean {
  if (number === "-0") return true;
  const double = Number(number);
  const printed = String(double);
  if (printed === number) return false;
  if (!/[.eE]/.test(number) || !Number.isFinite(double) || Object.is(double, -0)) return true;
  // The double is the nearest one, so equal digits have equal exponents.
  return significant(printed) !== significant(number);
}

/** Also true for an integer such as 1234567890123456800, which prints the same but is another number in calculations. */
export function losesDigits(number: string): boolean {
  if (/[.eE]/.test(number)) return changesValue(number);
  return !Number.isSafeInteger(Number(number)) || number === "-0";
}

/** The position after the string that begins at `start`. A regular expression would overflow its stack on many escapes. */
function endOfString(text: string, start: number): number {
  for (let at = text.indexOf('"', start + 1); at >= 0; at = text.indexOf('"', at + 1)) {
    let backslashes = 0;
    while (text[at - 1 - backslashes] === "\\") backslashes++;
    if (backslashes % 2 === 0) return at + 1;
  }
  return text.length;
}

/** The text with quotes around the chosen numbers. Undefined if it has none. */
function withQuoted(text: string, isChosen: (number: string) => boolean): string | undefined {
  if (!DOUBTFUL.test(text)) return undefined;
  const next = /"|-?\d+[.eE][\d.eE+-]*|-?\d{16,}|-0/g;
  // Joined from time to time, because a million small strings take many times the memory of their text.
  const joined: string[] = [];
  const parts: string[] = [];
  let copied = 0;
  for (let found = next.exec(text); found !== null; found = next.exec(text)) {
    const { 0: token, index } = found;
    if (token === '"') next.lastIndex = endOfString(text, index);
    else if (isChosen(token)) {
      parts.push(text.slice(copied, index), token);
      copied = next.lastIndex;
      if (parts.length >= PARTS_MAX) joined.push(parts.splice(0).join('"'));
    }
  }
  return copied === 0 ? undefined : [...joined, ...parts, text.slice(copied)].join('"');
}

type Parts = Record<string | number, unknown>;

/**
 * The value of a JSON text, with an {@link ExactNumber} for each number that a double would change.
 *
 * @param value what `JSON.parse` has made of `text`. It is not changed, and is itself the result if no number is chosen.
 * @param isChosen is asked for each number except integers of up to 15 digits
 */
export function withExactNumbers(
  { value, text }: { readonly value: unknown; readonly text: string },
  isChosen: (number: string) => boolean = changesValue,
): unknown {
  const quoted = withQuoted(text, isChosen);
  if (quoted === undefined) return value;
  const exact = [JSON.parse(quoted)];
  const short = new Map<string, ExactNumber>();
  const numberOf = (digits: string): ExactNumber => {
    const number = short.get(digits) ?? new ExactNumber(digits);
    if (digits.length <= SHORT_LENGTH) short.set(digits, number);
    return number;
  };
  // A string in the place of a number is one of the chosen. JSON can be nested more deeply than the stack allows.
  const open: (readonly [Parts, Parts])[] = [[{ 0: value }, exact as unknown as Parts]];
  for (let pair = open.pop(); pair !== undefined; pair = open.pop()) {
    const [plain, own] = pair;
    for (const key of Array.isArray(own) ? own.keys() : Object.keys(own)) {
      const part = own[key];
      if (typeof part === "string" && typeof plain[key] === "number") own[key] = numberOf(part);
      else if (typeof part === "object" && part !== null) open.push([plain[key] as Parts, part as Parts]);
    }
  }
  return exact[0];
}

/** A copy in which `replace` has replaced each {@link ExactNumber}. */
export function replaceExactNumbers(value: unknown, replace: (number: ExactNumber) => unknown): unknown {
  if (value instanceof ExactNumber) return replace(value);
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((part) => replaceExactNumbers(part, replace));
  return Object.fromEntries(
    Object.entries(value).map(([name, part]) => [name, replaceExactNumbers(part, replace)]),
  );
}

export function hasExactNumbers(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return false;
  return value instanceof ExactNumber || Object.values(value).some(hasExactNumbers);
}

/** How many characters longer its JSON is than that of the rounded value. Unlike writing it, this needs no memory. */
export function extraCharacters(value: unknown): number {
  if (typeof value !== "object" || value === null) return 0;
  if (value instanceof ExactNumber) return value.text.length - JSON.stringify(Number(value.text)).length;
  const parts: readonly unknown[] = Array.isArray(value) ? value : Object.values(value);
  return parts.reduce((sum: number, part) => sum + extraCharacters(part), 0);
}

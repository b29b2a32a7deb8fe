/**
 * Sends the values of big-number libraries as decimal strings to circuits whose inputs are integers. The JSON
 * of bn.js is hexadecimal without `0x`, so such a circuit would read 10000 as 2710, and prove the wrong
 * statement. Other provers still receive each library's own JSON, because they may be written to read it.
 */
import type { SystemName } from "../proofs/systems/catalog.ts";
import { verbatim } from "../util/exact-numbers.ts";
import { encodeBody } from "./encode.ts";
import { hasCode } from "./errors.ts";

export const HEX_WARNING =
  "a bn.js value was sent as hexadecimal without 0x, so a prover may read 10000 as 2710. Convert it with toString()";

/** The systems whose inputs are integers. The type makes a new system decide, without bundling the catalog. */
const READS_INTEGERS: Readonly<Record<SystemName, boolean>> = {
  groth16: true,
  plonk: true,
  fflonk: true,
  "gnark-plonk": true,
  noir: true,
  sp1: false,
  "sp1-compressed": false,
  risc0: false,
  external: false,
};

/** Fields that never reach a prover. */
const LABELS = ["name", "tags", "requires"];

const isBn = (value: object): boolean => Object(value.constructor).wordSize === 26 && "words" in value;

/** Returns the digits of a library's number, unless its JSON is already in that form. */
function decimalOf(value: unknown, json: unknown): string | undefined {
  if (typeof value !== "object" || value === null) return undefined;
  const { _isBigNumber, _hex, sign, e, toFixed } = Object(value);
  const isEthers = _isBigNumber === true && typeof _hex === "string";
  const isJsbi = Array.isArray(value) && typeof sign === "boolean";
  if (isBn(value) || isEthers || isJsbi) return String(value) === json ? undefined : String(value);
  // bignumber.js, decimal.js and big.js use an exponent from 10^21. No field element has 200 digits.
  const hasExponent = typeof toFixed === "function" && e < 200 && /e\+/.test(String(json));
  return hasExponent ? toFixed.call(value) : undefined;
}

/**
 * Returns a task that serializes with decimal strings, and whether the original has a bn.js value. Returns
 * undefined if there is nothing to convert.
 */
export function withDecimals<Task>(
  task: Task,
): { readonly task: Task; readonly has_hex: boolean } | undefined {
  let isChanged = false;
  let hasHex = false;
  let root: unknown;
  let field = "";
  const text = encodeBody(task, (parent, key, json) => {
    root ??= json;
    if (parent === root) field = key;
    const value = Object(parent)[key];
    const decimal = LABELS.includes(field) ? undefined : decimalOf(value, json);
    isChanged ||= decimal !== undefined;
    hasHex ||= decimal !== undefined && isBn(value);
    return decimal ?? json;
  });
  return isChanged ? { task: { ...task, ...verbatim(text) }, has_hex: hasHex } : undefined;
}

interface Circuit {
  readonly source: string;
  readonly system?: string | undefined;
}

/**
 * Calls `send` with the tasks in the form that their circuits need.
 *
 * @param shared The circuit of all tasks, or undefined if each has a `circuit` field.
 */
export type Converter<Options> = <Task, Result>(
  tasks: readonly Task[],
  shared: string | undefined,
  options: Options | undefined,
  send: (tasks: readonly Task[]) => Promise<Result>,
) => Promise<Result>;

export function createConverter<Options>(
  read: (circuit: string, options?: Options) => Promise<Circuit>,
  warn: (warning: string) => void,
): Converter<Options> {
  let hasWarned = false;

  async function readsIntegers(circuit: string, options: Options | undefined): Promise<boolean> {
    try {
      const { source, system } = await read(circuit, options);
      return source === "built-in" || READS_INTEGERS[system as SystemName] === true;
    } catch (error) {
      // Let the submission report a wrong name, so that only the affected item fails in a batch.
      if (hasCode(error, "circuit-unknown", "circuit-not-allowed", "invalid-request")) return false;
      throw error;
    }
  }

  return async (tasks, shared, options, send) => {
    if (!Array.isArray(tasks)) return send(tasks);
    const converted = [...tasks];
    const circuits = new Map<string, boolean>();
    for (const [index, task] of converted.entries()) {
      // A sealed task's unencrypted inputs must match its envelope, which we can't change.
      const found = Object(task).sealed ? undefined : withDecimals(task);
      if (found === undefined) continue;
      const circuit = shared ?? String(Object(task).circuit);
      if (!circuits.has(circuit)) circuits.set(circuit, await readsIntegers(circuit, options));
      if (circuits.get(circuit)) converted[index] = found.task;
      else if (found.has_hex && !hasWarned) {
        hasWarned = true;
        warn(HEX_WARNING);
      }
    }
    return send(converted);
  };
}

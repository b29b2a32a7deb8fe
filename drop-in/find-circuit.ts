/** Finds the registered circuit that has the caller's zkey. */
import { parse, resolve } from "node:path";
import type { RegisteredCircuit } from "../src/api/circuits.ts";
import { type Client, ClientError } from "../src/client/index.ts";
import { pagesOf } from "../src/client/pages.ts";
import { mayUseCircuit } from "../src/state-machine/owners.ts";
import { printable } from "../src/telemetry/printable.ts";
import { shellWord } from "../src/util/shell.ts";
import type { Settings } from "./settings.ts";

export interface CircuitQuery {
  readonly zkey: { readonly sha256: string; readonly path: string | undefined };
  /** Only `fullProve` has a wasm. */
  readonly wasm?: CircuitQuery["zkey"];
  /**
   * Returns the signal names for `--public`. This compiles the wasm, so we only call it when the user needs
   * to register a circuit.
   */
  readonly publicInputs?: () => Promise<readonly string[]>;
}

/** Why no circuit matched, and whether registering one would help. */
interface Miss {
  readonly reason: string;
  readonly needs_circuit: boolean;
}

/** Caches each cluster's list of circuits. We refetch the list when it contains no match. */
const lists = new WeakMap<Client, readonly RegisteredCircuit[]>();

export function forgetCircuits(client: Client): void {
  lists.delete(client);
}

/**
 * Throws `circuit-unknown` if the name now belongs to a different build, as it can under
 * `troika start --watch`.
 */
export async function assertUnchanged(
  client: Client,
  known: RegisteredCircuit,
  signal: AbortSignal,
): Promise<void> {
  const current = await client.circuits.get(known.name, { signal });
  // A retired circuit may no longer list its files. In that case we compare only `vk_hash`, which is always
  // kept.
  const { artifacts = known.artifacts } = current as RegisteredCircuit;
  const hasSameFiles = ["zkey", "wasm"].every(
    (kind) => artifacts?.[kind]?.sha256 === known.artifacts?.[kind]?.sha256,
  );
  if (hasSameFiles && current.vk_hash === known.vk_hash) return;
  const message = `${printable(known.name)} was rebuilt during this call. Try again with the new files.`;
  throw new ClientError({ code: "circuit-unknown", status: 0, message, retryable: false });
}

async function readList(client: Client, signal: AbortSignal): Promise<readonly RegisteredCircuit[]> {
  const all: RegisteredCircuit[] = [];
  for await (const { items } of pagesOf((from) => client.circuits.list({ signal, ...from })))
    for (const item of items) if (item.source === "registered" && !item.retired) all.push(item);
  return all;
}

/**
 * Suggests an unused circuit name. It includes a prefix of the key's hash, because libraries tend to use
 * generic file names such as `final.zkey`.
 */
function nameFor({ zkey, wasm }: CircuitQuery, all: readonly RegisteredCircuit[]): string {
  const stem = /[a-z0-9][\w.-]{0,63}/i.exec(parse(wasm?.path ?? zkey.path ?? "").name)?.[0] ?? "circuit";
  const first = `${stem}-${zkey.sha256.slice(0, 8)}`;
  let name = first;
  for (let count = 2; all.some((circuit) => circuit.name === name); count++) name = `${first}-${count}`;
  return name;
}

/**
 * Builds the `troika circuits add` command that we suggest to the user. It works from any directory and
 * doesn't need a `.sym` file.
 */
async function addCommand(wanted: CircuitQuery, all: readonly RegisteredCircuit[]): Promise<string> {
  const files = (["wasm", "zkey"] as const).flatMap((kind) => {
    const file = wanted[kind];
    return file === undefined
      ? []
      : [`--${kind}`, file.path === undefined ? `FILE.${kind}` : resolve(file.path)];
  });
  const names = (await wanted.publicInputs?.()) ?? [];
  const signals = names.length === 0 ? ["--unchecked"] : ["--public", names.join()];
  return ["troika", "circuits", "add", nameFor(wanted, all), ...files, ...signals].map(shellWord).join(" ");
}

function choose(
  all: readonly RegisteredCircuit[],
  wanted: CircuitQuery,
  preferred: readonly string[],
): { readonly circuit: RegisteredCircuit } | Miss {
  const { zkey, wasm } = wanted;
  const namesOf = (some: readonly RegisteredCircuit[]) => printable(some.map(({ name }) => name).join(", "));
  const withKey = all.filter(({ artifacts }) => artifacts?.zkey?.sha256 === zkey.sha256);
  if (withKey.length === 0)
    return {
      reason: `No circuit available to this token uses this zkey (SHA-256 ${zkey.sha256}). If it is from a retired version or an earlier build, use the current key. Otherwise, register it:`,
      needs_circuit: true,
    };
  function mismatchReason({ signals = [], witness_only, artifacts }: RegisteredCircuit): string | undefined {
    if (signals.some(({ from }) => from === "context"))
      return "the cluster would replace its --context input";
    if (wasm === undefined) return undefined;
    if (witness_only) return "it has no wasm, which fullProve needs";
    return (artifacts?.wasm ?? wasm).sha256 === wasm.sha256 ? undefined : "with a different wasm";
  }
  const matching = withKey.filter((circuit) => mismatchReason(circuit) === undefined);
  if (matching.length === 0)
    return {
      reason: `The zkey is registered as ${namesOf(withKey)}, but ${withKey.map(mismatchReason)[0]}. Register it under a new name:`,
      needs_circuit: true,
    };
  const chosen = matching.filter(
    ({ name }) => matching.length === 1 || mayUseCircuit(name, { circuits: preferred }),
  );
  const [only] = chosen;
  if (only !== undefined && chosen.length === 1) return { circuit: only };
  return {
    reason: `The circuits ${namesOf(matching)} have the same zkey. Choose one with TROIKA_CIRCUITS, or retire the others.`,
    needs_circuit: false,
  };
}

export async function findCircuit(
  { client, preferred }: Settings,
  wanted: CircuitQuery,
  signal: AbortSignal,
): Promise<RegisteredCircuit> {
  const known = choose(lists.get(client) ?? [], wanted, preferred);
  if ("circuit" in known) return known.circuit;
  const all = await readList(client, signal);
  lists.set(client, all);
  const found = choose(all, wanted, preferred);
  if ("circuit" in found) return found.circuit;
  throw new Error(found.needs_circuit ? `${found.reason} ${await addCommand(wanted, all)}` : found.reason);
}

/** Finds the registered circuit that has the caller's zkey. */
import { basename } from "node:path";
import type { RegisteredCircuit } from "../src/api/circuits.ts";
import type { Client } from "../src/client/index.ts";
import { pagesOf } from "../src/client/pages.ts";
import { mayUseCircuit } from "../src/state-machine/owners.ts";
import { printable } from "../src/telemetry/printable.ts";
import type { Settings } from "./settings.ts";

export interface Wanted {
  readonly zkey: { readonly sha256: string; readonly path: string | undefined };
  /** Only `fullProve` has a wasm. */
  readonly wasm?: Wanted["zkey"];
}

/** The last list of each cluster. It is read again when it has no fitting circuit. */
const lists = new WeakMap<Client, readonly RegisteredCircuit[]>();

export function forgetCircuits(client: Client): void {
  lists.delete(client);
}

async function readList(client: Client, signal: AbortSignal): Promise<readonly RegisteredCircuit[]> {
  const all: RegisteredCircuit[] = [];
  for await (const { items } of pagesOf((from) => client.circuits.list({ signal, ...from })))
    for (const item of items) if (item.source === "registered" && !item.retired) all.push(item);
  return all;
}

function addCommand({ zkey, wasm }: Wanted): string {
  const word = (path: string) =>
    /^[\w@%+=:,./-]+$/.test(path) ? path : `'${path.replaceAll("'", "'\\''")}'`;
  const stem = basename(zkey.path ?? "", ".zkey");
  const name = /^[a-z0-9][\w.-]*$/i.test(stem) ? stem : "NAME";
  const files = `--wasm ${word(wasm?.path ?? "FILE.wasm")} --zkey ${word(zkey.path ?? "FILE.zkey")}`;
  return `troika circuits add ${name} ${files}`;
}

/** Returns the circuit, or the reason why there is none. */
function choose(
  all: readonly RegisteredCircuit[],
  wanted: Wanted,
  preferred: readonly string[],
): RegisteredCircuit | string {
  const { zkey, wasm } = wanted;
  const namesOf = (some: readonly RegisteredCircuit[]) => printable(some.map(({ name }) => name).join(", "));
  const with_key = all.filter(({ artifacts }) => artifacts?.zkey?.sha256 === zkey.sha256);
  if (with_key.length === 0)
    return `No circuit that this token may use has the zkey with the SHA-256 ${zkey.sha256}. If it is of a retired version, use the current one. Otherwise register it: ${addCommand(wanted)}`;
  function flawOf({ signals = [], witness_only, artifacts }: RegisteredCircuit): string | undefined {
    if (signals.some(({ from }) => from === "context"))
      return "the cluster would replace its --context input";
    if (wasm === undefined) return undefined;
    if (witness_only) return "it has no wasm, which fullProve needs";
    return (artifacts?.wasm ?? wasm).sha256 === wasm.sha256 ? undefined : "it has another wasm";
  }
  const fitting = with_key.filter((circuit) => flawOf(circuit) === undefined);
  if (fitting.length === 0)
    return `The zkey is registered as ${namesOf(with_key)}, but ${with_key.map(flawOf)[0]}. Register it under a new name: ${addCommand(wanted)}`;
  const chosen = fitting.filter(
    ({ name }) => fitting.length === 1 || mayUseCircuit(name, { circuits: preferred }),
  );
  const [only] = chosen;
  if (only !== undefined && chosen.length === 1) return only;
  return `The circuits ${namesOf(fitting)} have the same zkey. Name one of them in TROIKA_CIRCUITS, or retire the others.`;
}

export async function findCircuit(
  { client, preferred }: Settings,
  wanted: Wanted,
  signal: AbortSignal,
): Promise<RegisteredCircuit> {
  const known = choose(lists.get(client) ?? [], wanted, preferred);
  if (typeof known !== "string") return known;
  const all = await readList(client, signal);
  lists.set(client, all);
  const found = choose(all, wanted, preferred);
  if (typeof found === "string") throw new Error(found);
  return found;
}

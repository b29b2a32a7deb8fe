/**
 * Queries for registered circuits. The views are safe to show to any token that has access to the circuit.
 */

import { mayUseCircuit } from "../owners.ts";
import { PageBuilder } from "../page-builder.ts";
import { type CircuitRecord, signalCount } from "../records.ts";
import type { State } from "../state/state.ts";
import type { CircuitView, Page, Query } from "../views.ts";

/**
 * Limits the total number of public signals in the verifying keys that one page reads. Listings omit the keys
 * but still have to load them, and this limit corresponds to at most 4 MB.
 */
const SIGNALS_READ_MAX = 16_384;

export function circuitView({ circuits, tasks }: State, name: string, withInputs?: true): CircuitView | null {
  const circuit = circuits.get(name);
  if (circuit === undefined) return null;
  const view = viewOf(circuit, circuits.definition(name), withInputs && circuits.inputs(name));
  return tasks.queue.paused.has(name) ? { ...view, paused: true } : view;
}

/**
 * Lists the circuits that provers serve, sorted by name and without their keys. The cursor is the last name
 * returned. Provers poll this list every few seconds.
 */
export function circuitsPage(
  { circuits }: State,
  { limit, cursor = "", by, inputs }: Extract<Query, { readonly type: "circuits" }>,
): Page<CircuitView> {
  const page = new PageBuilder<CircuitView>(limit);
  let signals = 0;
  for (const circuit of circuits.all()) {
    if (circuit.name <= cursor || circuit.digest === undefined || !mayUseCircuit(circuit.name, by)) continue;
    const stored = circuits.definition(circuit.name) ?? {};
    const { verifying_key: key, ...rest } = stored;
    const { curve } = Object(key);
    const definition = typeof curve === "string" ? { ...rest, curve } : rest;
    const full = page.full || signals >= SIGNALS_READ_MAX;
    signals += signalCount(stored);
    if (!full && page.add(viewOf(circuit, definition, inputs && circuits.inputs(circuit.name)))) continue;
    const nextCursor = page.items.at(-1)?.name;
    return { items: page.items, ...(nextCursor === undefined ? {} : { next_cursor: nextCursor }) };
  }
  return { items: page.items };
}

/**
 * Returns the verifying key hashes of the named circuits, omitting any circuit that requires a capability
 * that the worker doesn't have.
 */
export function circuitKeys(
  { circuits }: State,
  { names, capabilities }: Extract<Query, { readonly type: "circuit-keys" }>,
): Readonly<Record<string, string>> {
  const found = names
    .flatMap((name) => circuits.get(name) ?? [])
    .filter(
      ({ capability }) =>
        capability === undefined || capabilities === "all" || capabilities.includes(capability),
    );
  return Object.fromEntries(found.map(({ name, vk_hash }) => [name, vk_hash]));
}

function viewOf(
  { name, vk_hash, retired }: CircuitRecord,
  definition: CircuitView["definition"],
  inputs: CircuitView["inputs"],
): CircuitView {
  return {
    name,
    vk_hash,
    ...(retired && { retired }),
    ...(definition && { definition }),
    ...(inputs && { inputs }),
  };
}

/** Registered circuits, as they may be shown to everyone. */
import type { CircuitRecord } from "../records.ts";
import type { State } from "../state/state.ts";
import type { CircuitView, Page, Query } from "../views.ts";
import { PageBuilder } from "./page-builder.ts";

export function circuitView({ circuits, tasks }: State, name: string): CircuitView | null {
  const circuit = circuits.get(name);
  if (circuit === undefined) return null;
  const view = viewOf(circuit, circuits.definition(name));
  return tasks.queue.paused.has(name) ? { ...view, paused: true } : view;
}

/**
 * Those that provers serve, without their keys, in order of their names; the cursor is the last one's. Provers ask for
 * this list every few seconds.
 */
export function circuitsPage(
  { circuits }: State,
  { limit, cursor = "" }: Extract<Query, { readonly type: "circuits" }>,
): Page<CircuitView> {
  const page = new PageBuilder<CircuitView>(limit);
  for (const circuit of circuits.all()) {
    if (circuit.name <= cursor || circuit.digest === undefined) continue;
    const { verifying_key: _, ...definition } = circuits.definition(circuit.name) ?? {};
    if (!page.full && page.add(viewOf(circuit, definition))) continue;
    const next_cursor = page.items.at(-1)?.name;
    return { items: page.items, ...(next_cursor === undefined ? {} : { next_cursor }) };
  }
  return { items: page.items };
}

function viewOf(
  { name, vk_hash, retired }: CircuitRecord,
  definition: CircuitView["definition"],
): CircuitView {
  return { name, vk_hash, ...(retired && { retired }), ...(definition && { definition }) };
}

/** Suggests the route or circuit that a failed request probably meant. */
import { LIST_LIMIT_MAX } from "../api/fields.ts";
import type { Problem } from "../api/problem.ts";
import { circuitsOf } from "../proofs/built-in/index.ts";
import { mayUseCircuit } from "../state-machine/owners.ts";
import { closestMatch } from "../util/closest-match.ts";
import type { RequestContext, Route } from "./route.ts";

const API_PREFIX = /^(?:\/+(?:api|v\d+)(?=\/))*/i;

function segmentsOf(path: string): readonly string[] {
  return path.replace(API_PREFIX, "").split("/").filter(Boolean);
}

/** Corrects a path that has a typo, a doubled slash, or a missing or wrong `/api/v1` prefix. */
export function similarPath(path: string, routes: readonly Route[]): string | undefined {
  const given = segmentsOf(path);
  const candidates = routes.flatMap((route) => {
    const expected = segmentsOf(route.path);
    if (expected.length !== given.length) return [];
    const corrected = expected.map((segment, i) =>
      segment.startsWith(":") ? given[i] : closestMatch(given[i] ?? "", [segment]),
    );
    if (corrected.includes(undefined)) return [];
    const typos = corrected.filter((segment, i) => segment !== given[i]).length;
    return { path: `${API_PREFIX.exec(route.path)?.[0]}/${corrected.join("/")}`, typos };
  });
  // For a guessed path like /tasks/ID/status, suggest /tasks/ID, whose response probably includes that field.
  if (candidates.length === 0 && given.length === 3) return similarPath(`/${given[0]}/${given[1]}`, routes);
  return candidates.sort((a, b) => a.typos - b.typos)[0]?.path;
}

/** Finds the route that adds an item to a collection, for a request that left the name out of its path. */
export function creatingRoute(collection: string, routes: readonly Route[]): string | undefined {
  const parent = collection.endsWith("/") ? collection : `${collection}/`;
  const route = routes.find(
    ({ method, path }) => (method === "POST" || method === "PUT") && path.replace(/:\w+$/, "") === parent,
  );
  return route && `${route.method} ${route.path.replace(/:(\w+)$/, "{$1}")}`;
}

/**
 * Adds a suggestion to the error for an unknown circuit. It considers only circuits that the token may use.
 */
export async function withSimilarCircuit(
  failure: Problem,
  { params, cluster, configuration, caller }: RequestContext,
  circuit = params.circuit,
): Promise<Problem> {
  if (failure.code !== "circuit-unknown" || circuit === undefined) return failure;
  if (circuit === "[object Object]")
    return {
      ...failure,
      detail: "the circuit is a JavaScript object instead of a name; pass the name as the first argument",
    };
  const page = await cluster.read({ type: "circuits", limit: LIST_LIMIT_MAX }, "stale");
  const registered = page.ok ? page.value.result.items.filter(({ retired }) => !retired) : [];
  const names = [...registered.map(({ name }) => name), ...circuitsOf(configuration).keys()];
  const meant = closestMatch(
    circuit,
    names.filter((name) => name !== circuit && mayUseCircuit(name, caller)),
  );
  return meant === undefined ? failure : { ...failure, detail: `${failure.detail}; did you mean ${meant}?` };
}

/** Recognizes common mistakes in a request that has already failed, so that its error can suggest the fix. */
import { LIST_LIMIT_MAX } from "../api/fields.ts";
import type { Problem } from "../api/problem.ts";
import { nearMiss } from "../config/near-miss.ts";
import { circuitsOf } from "../proofs/index.ts";
import { mayUseCircuit } from "../state-machine/owners.ts";
import type { RequestContext, Route } from "./route.ts";

const INSPECTED_BYTES = 512;

const BODY_MISTAKES: readonly (readonly [pattern: RegExp, message: string])[] = [
  [
    /^@/,
    "it looks like a file name; to send the file's contents with curl, use -d @FILE instead of --data-raw",
  ],
  [
    /^[^{["'\n]+\.json$/i,
    "it looks like a file name; to send the file's contents with curl, put @ before the name",
  ],
  [
    /^--.*\r\ncontent-disposition:/i,
    "it is a multipart form; send the JSON itself, with curl's -d instead of -F",
  ],
  [/^[\w%][\w%.[\]-]*=/, "it is form-encoded; send a JSON object instead"],
  [
    /^'/,
    "it starts with a single quote, which cmd.exe doesn't remove; save the JSON in a file, and use curl's -d @FILE",
  ],
  [/^\{\s*'/, "it uses single quotes, but JSON requires double quotes"],
  [
    /^\{\s*\w+\s*:/,
    "its field names need double quotes; if your shell removed them, save the JSON in a file, and use curl's -d @FILE",
  ],
  [/^\[object Object\]$/, "it is a JavaScript object that was sent without JSON.stringify()"],
];

/** Explains why a body isn't JSON, without quoting it, because it may contain private inputs. */
export function bodyMistake(body: Uint8Array): string | undefined {
  const start = new TextDecoder().decode(body.subarray(0, INSPECTED_BYTES)).trim();
  return BODY_MISTAKES.find(([pattern]) => pattern.test(start))?.[1];
}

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
      segment.startsWith(":") ? given[i] : nearMiss(given[i] ?? "", [segment]),
    );
    if (corrected.includes(undefined)) return [];
    const typos = corrected.filter((segment, i) => segment !== given[i]).length;
    return { path: `${API_PREFIX.exec(route.path)?.[0]}/${corrected.join("/")}`, typos };
  });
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

/** Adds a suggestion to the error for an unknown circuit. It considers only circuits that the token may use. */
export async function withSimilarCircuit(
  failure: Problem,
  { params: { circuit }, cluster, configuration, caller }: RequestContext,
): Promise<Problem> {
  if (circuit === undefined) return failure;
  const page = await cluster.read({ type: "circuits", limit: LIST_LIMIT_MAX }, "stale");
  const registered = page.ok ? page.value.result.items.filter(({ retired }) => !retired) : [];
  const names = [...registered.map(({ name }) => name), ...circuitsOf(configuration).keys()];
  const meant = nearMiss(
    circuit,
    names.filter((name) => name !== circuit && mayUseCircuit(name, caller)),
  );
  return meant === undefined ? failure : { ...failure, detail: `${failure.detail}; did you mean ${meant}?` };
}

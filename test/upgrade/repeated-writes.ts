/**
 * Records the writes that fill a release's cluster, and repeats them. The router computes the digests that
 * identify a request, a task or an operation, so only a repeated request shows that they still match the
 * stored ones.
 */

/** A request that changed the cluster, in a form that JSON can store. */
export interface RecordedWrite {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly base64: string;
  /** The identifiers in the original response. */
  readonly ids: readonly string[];
}

/** The parts of a response that show whether the cluster has recognized a repeated write. */
export interface Recognition {
  readonly request: string;
  readonly status: number;
  readonly replayed: boolean;
  /** The identifiers that the original response had too. */
  readonly ids: readonly string[];
}

export interface RecordedWrites {
  /** When the recording ended. Idempotency keys expire after a day, so tests set their clock back to this time. */
  readonly time: number;
  readonly writes: readonly RecordedWrite[];
  /** How the release itself responded when the writes were repeated. */
  readonly recognitions: readonly Recognition[];
}

const KEY_HEADER = "idempotency-key";
const KEPT_HEADERS = ["authorization", "content-type", KEY_HEADER];
const IDENTIFIERS = /"(?:task_id|file_id|log_index|seq|vk_hash)":"?[\w-]+/g;

const idsIn = (body: string): readonly string[] => body.match(IDENTIFIERS) ?? [];

/** Returns a `fetch` that adds each write to the list. Pulls are left out, because they aren't idempotent. */
export function recordingFetch(writes: RecordedWrite[]): typeof fetch {
  return async (input, init) => {
    const request = new Request(input, init);
    const { method, url } = request;
    const { pathname, search } = new URL(url);
    const base64 = Buffer.from(await request.clone().arrayBuffer()).toString("base64");
    const response = await fetch(request);
    if (method === "GET" || pathname.endsWith("/pull")) return response;
    const headers = Object.fromEntries([...request.headers].filter(([name]) => KEPT_HEADERS.includes(name)));
    const ids = idsIn(await response.clone().text());
    writes.push({ method, path: pathname + search, headers, base64, ids });
    return response;
  };
}

/** Sends every write again as it was, and then those that had an idempotency key once more without it. */
export async function repeatWrites(url: string, writes: readonly RecordedWrite[]): Promise<Recognition[]> {
  const withoutKeys = writes.flatMap(({ headers: { [KEY_HEADER]: key, ...headers }, ...write }) =>
    key === undefined ? [] : { ...write, headers },
  );
  const recognitions: Recognition[] = [];
  for (const { method, path, headers, base64, ids } of [...writes, ...withoutKeys]) {
    const body = base64 === "" ? null : Buffer.from(base64, "base64");
    // Clients before 0.18.0 submitted to a second path, which shared its keys with the plain one.
    const response = await fetch(url + path.replace(/\/strict$/, ""), { method, headers, body });
    recognitions.push({
      request: `${method} ${path}${KEY_HEADER in headers ? " with its key" : ""}`,
      status: response.status,
      replayed: response.headers.has("idempotency-replayed"),
      ids: idsIn(await response.text()).filter((id) => ids.includes(id)),
    });
  }
  return recognitions;
}

/** Determines which circuits a request to the local cluster depends on, before it is forwarded. */
import type { IncomingMessage } from "node:http";

/** More than the router accepts in a batch. */
const BODY_BYTES_MAX = 8 * 2 ** 20;

/** Reads a request's body, or the start of an oversized one, and puts it back for the next reader. */
function peekBody(request: IncomingMessage): Promise<string> {
  return new Promise((resolve) => {
    const chunks: Buffer[] = [];
    let bytes = 0;
    const finish = (): void => {
      request.off("readable", read).off("close", finish);
      const body = Buffer.concat(chunks);
      // The stream emits `end` on the next tick after its last chunk is read, so this can't be deferred.
      if (!request.destroyed) request.unshift(body);
      resolve(body.toString());
    };
    const read = (): void => {
      for (let chunk = request.read(); chunk !== null; chunk = request.read()) {
        chunks.push(chunk);
        bytes += chunk.length;
      }
      if (request.complete || bytes > BODY_BYTES_MAX) finish();
    };
    if (request.destroyed) resolve("");
    else request.on("readable", read).on("close", finish);
  });
}

/**
 * Returns the circuits that the request submits tasks to, or whose definition it reads, as `pool --try` does.
 * A malformed request has none, and is left for the router to reject.
 */
export async function requestedCircuits(request: IncomingMessage): Promise<readonly unknown[]> {
  const route = /^(?:POST \S*\/api\/v1\/tasks|GET \S*\/api\/v1\/circuits)\/+([^/]+)/;
  const [path] = (request.url ?? "").split("?");
  const [, name] = route.exec(`${request.method} ${path}`) ?? [];
  if (name === undefined) return [];
  try {
    if (name !== "batch") return [decodeURIComponent(name)];
    const { items } = JSON.parse(await peekBody(request));
    return items.map((item: unknown) => Object(item).circuit);
  } catch {
    return [];
  }
}

/** Follows only a 307 or 308 to the same origin. Other redirects would turn a write into a GET, or take a private input to another server. */

const REDIRECTS_MAX = 10;

/** @param request is called for each request, because a streamed body can be sent only once */
export async function following(
  send: typeof fetch,
  url: string,
  request: () => Promise<RequestInit>,
): Promise<Response> {
  for (let redirects = 0, current = url; ; redirects++) {
    const response = await send(current, { ...(await request()), redirect: "manual" });
    // A browser hides status and target of a redirect, but it can be told to stay within the origin of the page.
    if ((response.type as string) === "opaqueredirect") {
      const within = { ...(await request()), mode: "same-origin" } as RequestInit;
      return send(current, within).catch(() => response);
    }
    const location = [307, 308].includes(response.status) && response.headers.get("location");
    if (!location || redirects === REDIRECTS_MAX) return response;
    const target = new URL(location, current);
    if (target.origin !== new URL(current).origin) return response;
    await response.body?.cancel();
    current = target.href;
  }
}

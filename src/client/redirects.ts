/**
 * Follows only same-origin 307 and 308 redirects. Other redirects could turn a write into a GET, or send
 * private inputs to another server.
 */

const REDIRECTS_MAX = 10;

/**
 * Sends a request and follows safe redirects.
 *
 * @param request Called again for each redirect, because a streamed body can only be sent once.
 */
export async function fetchWithRedirects(
  send: typeof fetch,
  url: string,
  request: () => Promise<RequestInit>,
): Promise<Response> {
  for (let redirects = 0, current = url; ; redirects++) {
    const response = await send(current, { ...(await request()), redirect: "manual" });
    // Browsers hide a redirect's status and target, so let the browser follow it, but only within the page's
    // origin.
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

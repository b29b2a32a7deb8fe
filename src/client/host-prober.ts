/**
 * Distinguishes an unresponsive host from a slow response. A host that loses power or network doesn't close
 * its connections, so a long poll or an upload could hang for minutes. To detect that, we probe the host's
 * `/livez` while a request is outstanding.
 */

/** How long a request waits before we probe its host, and the interval between probes. */
const PROBE_INTERVAL_MS = 2_000;
const PROBE_TIMEOUT_MS = 3_000;

export class HostProber {
  readonly #urls: () => readonly string[];
  readonly #send: typeof fetch;
  /** The latest probe of each address, shared by all requests that are waiting on it. */
  readonly #probes = new Map<string, { readonly at: number; readonly answered: Promise<boolean> }>();

  constructor(urls: () => readonly string[], send: typeof fetch) {
    this.#urls = urls;
    this.#send = send;
  }

  /**
   * Calls `onUnresponsive` if this host stops responding while another one still does. If none responds, the
   * problem is probably on our side and failing over wouldn't help. Returns a function that stops watching.
   */
  watch(url: string, onUnresponsive: (reason: Error) => void): () => void {
    const others = this.#urls().filter((other) => other !== url);
    if (others.length === 0) return () => {};
    let isOver = false;
    const probe = async (): Promise<void> => {
      const isUnresponsive = !(await this.#responds(url)) && !isOver && (await this.#anyResponds(others));
      if (isOver) return;
      if (isUnresponsive)
        onUnresponsive(
          new Error(`the host didn't respond for ${(PROBE_INTERVAL_MS + PROBE_TIMEOUT_MS) / 1_000} s`),
        );
      else timer = setTimeout(probe, PROBE_INTERVAL_MS);
    };
    let timer = setTimeout(probe, PROBE_INTERVAL_MS);
    return () => {
      isOver = true;
      clearTimeout(timer);
    };
  }

  #anyResponds(urls: readonly string[]): Promise<boolean> {
    return new Promise((resolve) => {
      const probes = urls.map(async (url) => (await this.#responds(url)) && resolve(true));
      void Promise.all(probes).then(() => resolve(false));
    });
  }

  /** Probes an address. Any HTTP status counts as alive, because a proxy may block `/livez`. */
  #responds(url: string): Promise<boolean> {
    const known = this.#probes.get(url);
    if (known !== undefined && Math.abs(Date.now() - known.at) < PROBE_INTERVAL_MS) return known.answered;
    const send = this.#send;
    const answered = send(`${url}/livez`, {
      redirect: "manual",
      signal: AbortSignal.timeout(PROBE_TIMEOUT_MS),
    })
      .then((response) => response.arrayBuffer())
      .then(
        () => true,
        () => false,
      );
    this.#probes.set(url, { at: Date.now(), answered });
    return answered;
  }
}

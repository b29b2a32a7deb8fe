/**
 * Distinguishes an unresponsive host from a slow response. A host that loses power or network doesn't close
 * its connections, so a long poll or an upload could hang for minutes. To detect that, we probe the host's
 * `/livez` while a request is outstanding.
 */

/** How long a request waits before we probe its host, and the interval between probes. */
const ASK_AFTER_MS = 2_000;
const ANSWER_MS = 3_000;

export class SilentHosts {
  readonly #urls: () => readonly string[];
  readonly #send: typeof fetch;
  /** The latest probe of each address, shared by all requests that are waiting on it. */
  readonly #questions = new Map<string, { readonly at: number; readonly answered: Promise<boolean> }>();

  constructor(urls: () => readonly string[], send: typeof fetch) {
    this.#urls = urls;
    this.#send = send;
  }

  /**
   * Calls `leave` if this host stops responding while another one still does. If none responds, the problem
   * is probably on our side and failing over wouldn't help. Returns a function that stops watching.
   */
  watch(url: string, leave: (reason: Error) => void): () => void {
    const others = this.#urls().filter((other) => other !== url);
    if (others.length === 0) return () => {};
    let isOver = false;
    const ask = async (): Promise<void> => {
      const isSilent = !(await this.#answers(url)) && !isOver && (await this.#anyAnswers(others));
      if (isOver) return;
      if (isSilent) leave(new Error(`the host didn't respond for ${(ASK_AFTER_MS + ANSWER_MS) / 1_000} s`));
      else timer = setTimeout(ask, ASK_AFTER_MS);
    };
    let timer = setTimeout(ask, ASK_AFTER_MS);
    return () => {
      isOver = true;
      clearTimeout(timer);
    };
  }

  #anyAnswers(urls: readonly string[]): Promise<boolean> {
    return new Promise((resolve) => {
      const questions = urls.map(async (url) => (await this.#answers(url)) && resolve(true));
      void Promise.all(questions).then(() => resolve(false));
    });
  }

  /** Probes an address. Any HTTP status counts as alive, because a proxy may block `/livez`. */
  #answers(url: string): Promise<boolean> {
    const known = this.#questions.get(url);
    if (known !== undefined && Math.abs(Date.now() - known.at) < ASK_AFTER_MS) return known.answered;
    const send = this.#send;
    const answered = send(`${url}/livez`, { redirect: "manual", signal: AbortSignal.timeout(ANSWER_MS) })
      .then((response) => response.arrayBuffer())
      .then(
        () => true,
        () => false,
      );
    this.#questions.set(url, { at: Date.now(), answered });
    return answered;
  }
}

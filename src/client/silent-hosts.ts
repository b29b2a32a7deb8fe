/**
 * Tells a silent host from a slow answer. A host that has lost its power or its network closes no connection, so a long poll or an upload
 * would wait there for minutes. While an answer is overdue, the client asks the host whether it runs.
 */

/** A request waits this long for its answer before its host is asked, and between two questions. */
const ASK_AFTER_MS = 2_000;
const ANSWER_MS = 3_000;

export class SilentHosts {
  readonly #urls: () => readonly string[];
  readonly #send: typeof fetch;
  /** All requests that wait at an address share a question. */
  readonly #questions = new Map<string, { readonly at: number; readonly answered: Promise<boolean> }>();

  constructor(urls: () => readonly string[], send: typeof fetch) {
    this.#urls = urls;
    this.#send = send;
  }

  /**
   * Calls `leave` if the host is silent although another one answers. If none answers, the fault is probably on this side, and the
   * request has no better place. Returns the function that ends the watch.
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

  /** Any status is a sign of life, because a proxy may refuse the path. */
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

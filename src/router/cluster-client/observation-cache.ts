/**
 * Answers of replicas about themselves, shared by requests without a token, by reads that wait, and by overdue writes. Each question
 * is asked once in a period, however many requests there are. An answer is at most so much older than the request.
 *
 * No request waits for the promise of another one, because that promise stays pending if the other request is cut off. A request
 * that finds a question under way polls for the answer, and asks the replica after the period.
 */
import { sleep } from "../../protocol/sleep.ts";
import { isRecent } from "../recent.ts";

const PERIOD_MS = 1_000;
const PAUSE_MS = 20;

export interface Observed<Value> {
  readonly value: Value;
  /** When the question was asked. */
  readonly began: number;
}

interface Question {
  /** When the question was last asked. */
  began: number;
  newest?: Observed<unknown>;
}

export class ObservationCache {
  readonly #questions = new Map<string, Question>();

  /** @param question identifies what `observe` answers. There are few: one for each replica and kind of question */
  async get<Value>(question: string, observe: () => Promise<Value>, period_ms = PERIOD_MS): Promise<Value> {
    return (await this.newerThan(Number.NEGATIVE_INFINITY, question, observe, period_ms)).value;
  }

  /** For a question whose answer nobody needs: true once in each period. */
  isDue(question: string, period_ms: number): boolean {
    if (isRecent(this.#questions.get(question)?.began ?? 0, period_ms)) return false;
    this.#questions.set(question, { began: Date.now() });
    return true;
  }

  /**
   * Like {@link get}, but only an answer to a question that was asked after `seen` counts.
   *
   * @param pause_ms between two looks for the answer of another request
   */
  async newerThan<Value>(
    seen: number,
    question: string,
    observe: () => Promise<Value>,
    period_ms = PERIOD_MS,
    pause_ms = PAUSE_MS,
  ): Promise<Observed<Value>> {
    const known: Question = this.#questions.get(question) ?? { began: Number.NEGATIVE_INFINITY };
    this.#questions.set(question, known);
    const after = Math.max(seen, Date.now() - period_ms);
    for (;;) {
      // The host's clock was set back. The answer would count as fresh until the clock has caught up.
      if (Math.max(known.began, known.newest?.began ?? 0) > Date.now() + period_ms) {
        known.began = Number.NEGATIVE_INFINITY;
        delete known.newest;
      }
      if (known.newest !== undefined && known.newest.began > after) return known.newest as Observed<Value>;
      const began = Date.now();
      if (began - known.began >= period_ms) {
        known.began = began;
        const observed = { value: await observe(), began };
        if (known.newest === undefined || known.newest.began < began) known.newest = observed;
        return observed;
      }
      await sleep(pause_ms);
    }
  }
}

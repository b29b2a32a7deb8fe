/**
 * Limits the work that jobs do without a proving slot, such as calculating a witness. Jobs take turns in the
 * order in which they will get a slot, so an urgent task's witness comes first.
 */
import type { SideWork } from "../../contract/admission-handle.ts";
import type { Job, Jobs } from "./jobs.ts";

export class SideWorkQueue {
  readonly #jobs: Jobs;
  readonly #waiting = new Map<Job, SideWork["kind"]>();
  readonly #running = new Map<Job, SideWork["kind"]>();

  constructor(jobs: Jobs) {
    this.#jobs = jobs;
  }

  /** Waits until it is the job's turn, and calls `run`. Rejects if the job is aborted first. */
  async run<Result>(job: Job, { kind, concurrency }: SideWork, run: () => Promise<Result>): Promise<Result> {
    const jobs = this.#jobs;
    const mayStart = () =>
      jobs.all.find((one) => this.#waiting.get(one) === kind) === job &&
      [...this.#running.values()].filter((one) => one === kind).length < concurrency;
    this.#waiting.set(job, kind);
    try {
      await jobs.until(job, mayStart);
      this.#waiting.delete(job);
      this.#running.set(job, kind);
      jobs.wake();
      return await run();
    } finally {
      this.#waiting.delete(job);
      this.#running.delete(job);
      jobs.wake();
    }
  }
}

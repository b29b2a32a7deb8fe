/** Checks the limits for batches, messages, uncommitted entries and appends in flight. */
import type { Message, Ready, Status } from "../../../src/raft/index.ts";
import { totalBytes } from "./entries.ts";
import type { Host } from "./host.ts";
import type { Knobs } from "./scenario.ts";
import { COMMAND_BYTES, type Command } from "./state-machine.ts";
import { Violation } from "./violation.ts";

const MAX_MESSAGES = 400;

export class Bounds {
  readonly #knobs: Knobs;
  /** Each leader's term, and its last log index at the start of that term. */
  readonly #terms = new Map<string, { readonly term: number; readonly from: number }>();

  constructor(knobs: Knobs) {
    this.#knobs = knobs;
  }

  /** Checks the number of messages and committed bytes in a batch. */
  batch(host: Host, { sendNow, sendAfterPersist, committed }: Ready<Command>): void {
    const most = Math.max(sendNow.length, sendAfterPersist.length);
    if (most > MAX_MESSAGES) {
      throw new Violation("memory is bounded", `${host.id} sends ${most} messages at once`, [host.id]);
    }
    const weight = totalBytes(committed);
    if (
      weight > this.#knobs.limits.committedBytes &&
      committed.length > 1 &&
      totalBytes(committed.slice(1)) > 0
    ) {
      throw new Violation("memory is bounded", `${host.id} hands out ${weight} bytes at once`, [host.id]);
    }
  }

  sending(host: Host, message: Message<Command>): void {
    if (message.type !== "append-request" || message.entries.length <= 1) return;
    if (totalBytes(message.entries) <= this.#knobs.limits.messageBytes) return;
    throw new Violation("memory is bounded", `${host.id} sends an append too large`, [host.id]);
  }

  observed(host: Host, status: Status): void {
    if (status.role !== "leader") return;
    const { limits } = this.#knobs;
    let own = this.#terms.get(host.id);
    if (own?.term !== status.term) {
      own = { term: status.term, from: status.lastLog.index };
      this.#terms.set(host.id, own);
    }
    // Entries inherited from earlier terms don't count toward the limit on uncommitted bytes.
    const uncommitted = status.lastLog.index - Math.max(status.commit, own.from);
    if (uncommitted * COMMAND_BYTES > limits.uncommittedBytes + 20 * COMMAND_BYTES) {
      throw new Violation("memory is bounded", `${host.id} holds ${uncommitted} uncommitted entries`, [
        host.id,
      ]);
    }
    for (const [peer, progress] of status.progress) {
      if (progress.type !== "replicate") continue;
      const { messages, bytes } = progress.inFlight;
      if (messages > limits.inFlightMessages || bytes > limits.inFlightBytes + limits.messageBytes) {
        const detail = `${host.id} has ${messages} messages, ${bytes} bytes under way to ${peer}`;
        throw new Violation("memory is bounded", detail, [host.id]);
      }
    }
  }
}

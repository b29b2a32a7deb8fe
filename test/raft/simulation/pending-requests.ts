/**
 * Tracks the client requests that are waiting at a replica for a command to be applied or a read to be
 * granted.
 */
import type { ReadResult } from "../../../src/raft/index.ts";
import type { Machine, SimEntry } from "./state-machine.ts";

/** A callback that sends a response to a client. */
export type SendResponse = () => void;

export type ReadResponse = { readonly type: "value"; readonly value: number } | { readonly type: "aborted" };

interface Read {
  readonly key: number;
  readonly tell: (response: ReadResponse, index: number) => void;
}

export class PendingRequests {
  readonly #commands = new Map<number, (effective: boolean) => void>();
  readonly #reads = new Map<string, Read>();
  #granted: { readonly index: number; readonly read: Read }[] = [];

  forget(): void {
    this.#commands.clear();
    this.#reads.clear();
    this.#granted = [];
  }

  get waiting(): number {
    return this.#commands.size + this.#reads.size + this.#granted.length;
  }

  command(operation: number, tell: (effective: boolean) => void): void {
    this.#commands.set(operation, tell);
  }

  read(id: string, key: number, tell: Read["tell"]): void {
    this.#reads.set(id, { key, tell });
  }

  isAsked(id: string): boolean {
    return this.#reads.has(id);
  }

  /** Applies entries, and returns the responses for the clients that are waiting for them. */
  applying(machine: Machine, entries: readonly SimEntry[]): SendResponse[] {
    const responses: SendResponse[] = [];
    for (const entry of entries) {
      machine.apply(entry);
      if (entry.type !== "command") continue;
      const { operation } = entry.command;
      const tell = this.#commands.get(operation);
      if (tell === undefined) continue;
      this.#commands.delete(operation);
      const effective = machine.outcomeOf(operation) === true;
      responses.push(() => tell(effective));
    }
    return responses;
  }

  /** Returns the responses for reads that were aborted, or whose read index has now been applied. */
  reading(machine: Machine, results: readonly ReadResult[]): SendResponse[] {
    const responses: SendResponse[] = [];
    for (const result of results) {
      const read = this.#reads.get(result.id);
      // The client is no longer waiting.
      if (read === undefined) continue;
      this.#reads.delete(result.id);
      if (result.type === "granted") this.#granted.push({ index: result.index, read });
      else responses.push(() => read.tell({ type: "aborted" }, 0));
    }
    if (this.#granted.length === 0) return responses;
    const early = this.#granted.filter(({ index }) => index > machine.applied);
    for (const { index, read } of this.#granted) {
      if (index > machine.applied) continue;
      const value = machine.read(read.key);
      responses.push(() => read.tell({ type: "value", value }, index));
    }
    this.#granted = early;
    return responses;
  }
}

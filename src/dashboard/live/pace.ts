/**
 * Spreads the reads that no user has asked for: one request every two seconds, however many lists a view has. The lists take turns.
 */
import { requestsSent } from "./session.ts";

const PAUSE_MS = 2_000;

type Read = () => Promise<unknown>;

/** The reads that wait, in the order in which they were added. */
const due = new Set<Read>();
let timer: ReturnType<typeof setTimeout> | undefined;
/** When the next read may begin. */
let free = 0;

async function readNext(): Promise<void> {
  const [read] = due;
  if (read !== undefined) {
    due.delete(read);
    const before = requestsSent();
    await read();
    free = Date.now() + PAUSE_MS * Math.max(1, requestsSent() - before);
  }
  timer = undefined;
  schedule();
}

function schedule(): void {
  if (timer === undefined && due.size > 0) timer = setTimeout(readNext, Math.max(0, free - Date.now()));
}

/** @param read must not throw. If it waits already, it is not added again. */
export function readLater(read: Read): void {
  due.add(read);
  schedule();
}

export function cancelRead(read: Read): void {
  due.delete(read);
}

/**
 * Throttles background reads to one request every two seconds, no matter how many lists a view has. Reads run
 * in FIFO order.
 */
import { requestsSent } from "./session.ts";

const INTERVAL_MS = 2_000;

type Read = () => Promise<unknown>;

/** The queued reads, oldest first. */
const due = new Set<Read>();
let timer: ReturnType<typeof setTimeout> | undefined;
/** When the next read may begin. */
let nextReadAt = 0;

async function readNext(): Promise<void> {
  const [read] = due;
  if (read !== undefined) {
    due.delete(read);
    const before = requestsSent();
    await read();
    nextReadAt = Date.now() + INTERVAL_MS * Math.max(1, requestsSent() - before);
  }
  timer = undefined;
  schedule();
}

function schedule(): void {
  if (timer === undefined && due.size > 0) timer = setTimeout(readNext, Math.max(0, nextReadAt - Date.now()));
}

/** Queues a read, unless it is already queued. `read` must not throw. */
export function readLater(read: Read): void {
  due.add(read);
  schedule();
}

export function cancelRead(read: Read): void {
  due.delete(read);
}

/**
 * Checks linearizability. Clients race to read and write one object through every URL, and the simulation's
 * checker then searches for a sequential order that explains their responses. Two parts of the API act as
 * registers: a worker's labels, which each registration overwrites, and an operation ID, which the first PUT
 * claims.
 *
 * There are no retries, so each request is one operation. A 503 or 429 means that the write had no effect and
 * must never be observed. A write with no response or an unknown outcome may take effect at any later time,
 * or never.
 */
import { findNonLinearizable, type Operation } from "../../raft/simulation/linearizability.ts";
import { nameOf, pause, READ_MS, tryFetchJson, type Work } from "./clients.ts";

const RACERS = 4;
/** The number of operations per client, chosen to keep a history within the checker's size limit. */
const OPERATIONS_PER_CLIENT = 10;
/** Once the load is stopping, a race ends as soon as its history has this many operations. */
const MIN_HISTORY_LENGTH = 8;

type Changed = "took-place" | "did-not" | "nothing-happened" | "unknown";

interface Register {
  readonly type: "write" | "compare-and-set";
  change(url: string, key: string, value: number): Promise<Changed>;
  /** Returns the current value, 0 if nothing has been written, or undefined if the read fails. */
  read(url: string, key: string): Promise<number | undefined>;
  /** Deletes the register after the race. */
  forget?(url: string, key: string): Promise<void>;
}

interface Answered {
  readonly status: number;
  readonly body: unknown;
}

function changed(response: Answered | undefined, taken: number): Changed {
  const status = response?.status;
  if (status === 200 || status === 201) return "took-place";
  if (status === taken) return "did-not";
  if (status === 503 || status === 429) return "nothing-happened";
  if (status === undefined || status === 202 || status >= 500) return "unknown";
  throw new Error(`a register answered ${status}: ${JSON.stringify(response?.body)}`);
}

function request(method: string, body: object): RequestInit {
  return { method, body: JSON.stringify(body) };
}

const labels: Register = {
  type: "write",
  async change(url, key, value) {
    const worker = { worker_id: key, boot_id: key, max_concurrent_tasks: 1, circuits: [] };
    const body = { ...worker, labels: { value: String(value) } };
    return changed(await tryFetchJson(`${url}/api/v1/workers`, request("POST", body)), Number.NaN);
  },
  async read(url, key) {
    const response = await tryFetchJson(`${url}/api/v1/workers/${key}`, {}, READ_MS);
    if (response?.status === 404) return 0;
    if (response?.status !== 200) return undefined;
    return Number((response.body as { readonly labels: { readonly value: string } }).labels.value);
  },
  async forget(url, key) {
    await tryFetchJson(`${url}/api/v1/workers/${key}`, { method: "DELETE" });
  },
};

const firstPut: Register = {
  type: "compare-and-set",
  async change(url, key, value) {
    const body = { type: "note", payload: { id: key, value } };
    return changed(await tryFetchJson(`${url}/api/v1/operations/${key}`, request("PUT", body)), 422);
  },
  async read(url, key) {
    const response = await tryFetchJson(`${url}/api/v1/operations/${key}`, {}, READ_MS);
    if (response?.status === 404) return 0;
    if (response?.status !== 200) return undefined;
    const { state, payload } = response.body as {
      readonly state: string;
      readonly payload: { readonly value: number };
    };
    return state === "COMMITTED" ? payload.value : 0;
  },
};

/** Runs races until the load stops, each on a new register. */
export async function raceForRegisters(work: Work, name: string): Promise<void> {
  let count = 0;
  do {
    await race(work, labels, `${name}l-${count}`);
    await race(work, firstPut, `${name}p-${count}`);
    count++;
  } while (!work.stopping());
}

async function race(work: Work, register: Register, name: string): Promise<void> {
  const { ledger, urls, pause_ms } = work;
  const history: (Operation & { readonly where: string })[] = [];
  const racer = async (nth: number): Promise<void> => {
    for (
      let turn = 0;
      turn < OPERATIONS_PER_CLIENT && !(work.stopping() && history.length >= MIN_HISTORY_LENGTH);
      turn++
    ) {
      const operation = 1 + nth * OPERATIONS_PER_CLIENT + turn;
      const url = urls[(nth + 3 * turn) % urls.length] ?? "";
      const called = performance.now();
      const about = { operation, key: 0, where: nameOf(url), called };
      if ((nth + turn) % 3 === 0) {
        const outcome = await register.change(url, name, operation);
        const answered = outcome === "unknown" ? Number.POSITIVE_INFINITY : performance.now();
        const conditional = register.type === "write" ? {} : { expected: 0 };
        const result = outcome === "unknown" ? {} : { result: outcome === "took-place" };
        if (outcome !== "nothing-happened")
          history.push({ ...about, type: register.type, ...conditional, ...result, answered });
      } else {
        const result = await register.read(url, name);
        if (result !== undefined)
          history.push({ ...about, type: "read", result, answered: performance.now() });
      }
      await pause(pause_ms);
    }
  };
  await Promise.all(Array.from({ length: RACERS }, (_, nth) => racer(nth)));
  const wrong = findNonLinearizable(history);
  ledger.expect(wrong === undefined, () => {
    return `no order explains what was seen of ${name}: ${JSON.stringify(wrong)}`;
  });
  if (wrong === undefined) ledger.raced += history.length;
  await register.forget?.(work.routers[0] ?? "", name);
}

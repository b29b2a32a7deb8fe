/**
 * A calculator that was built from another version of its circuit rejects right inputs, and a rejection ends a task for good. So a
 * calculator's verdict is final only after one of its witnesses has led to an accepted proof. Until then the circuit's wasm decides, or
 * else every other worker that can take the task gets its try.
 */
import { stat } from "node:fs/promises";
import { isAbsolute, join } from "node:path";
import { ignoring } from "../../src/client/errors.ts";
import { type Client, ClientError } from "../../src/client/index.ts";
import { pagesOf } from "../../src/client/pages.ts";
import type { PoolLog } from "../pool/log.ts";
import { ProverError } from "../prover/prover-error.ts";
import { calculateWitness, WITNESS_FILE, type WitnessRun } from "./witness-command.ts";

const UNCONFIRMED = "input-unconfirmed";
const VERDICTS: readonly string[] = ["invalid-input", "wrong-registration"];

export interface Calculated {
  readonly path: string;
  /** Call it when the cluster has accepted the proof of this witness. */
  readonly onAccepted?: () => void;
}

export interface CalculatorTrust {
  /** Like `calculateWitness`, but a doubtful verdict is confirmed first, or becomes a fault of this machine. */
  calculate(run: WitnessRun): Promise<Calculated>;
}

/** For `pool --try`, which shows what the calculator itself says. */
export const FULL_TRUST: CalculatorTrust = {
  calculate: async (run) => ({ path: await calculateWitness(run) }),
};

/** Identifies the files that a command names, so that a replaced calculator must earn its trust anew. */
async function versionOf({ command }: WitnessRun): Promise<string> {
  const found = await Promise.all(
    command.witness.filter(isAbsolute).map((path) => stat(path).catch(() => undefined)),
  );
  return found.map((file) => (file?.isFile() ? `${file.ino} ${file.mtimeMs}` : "")).join();
}

export function calculatorTrust(client: Client, worker_id: string, log: PoolLog): CalculatorTrust {
  /** By circuit, the version of the calculator that has an accepted proof. */
  const trusted = new Map<string, string>();
  const warned = new Set<string>();

  /** Whether another worker can take the task, and has not rejected it yet. */
  async function hasSecondOpinion({
    job: { circuit, task_id },
    attempt = 1,
    launch: { signal },
  }: WitnessRun): Promise<boolean> {
    const [task, attempts] = await Promise.all([
      client.tasks.get(task_id, { signal }).catch(ignoring("task-not-found")),
      client.tasks.attempts(task_id, { signal }).catch(ignoring("task-not-found")),
    ]);
    if (task === undefined) {
      // Separate tenants hide the attempts and the workers of other tokens. Each other worker gets two turns, because one may be lost.
      const provers = (await client.overview({ signal })).circuits?.[circuit]?.provers;
      if (provers !== undefined) return attempt <= 2 * (provers - 1);
    }
    const rejected = attempts?.items.filter(({ error }) => error?.startsWith(UNCONFIRMED)) ?? [];
    const asked = new Set([worker_id, ...rejected.map((attempt) => attempt.worker_id)]);
    const { sealed_to, requires = {} } = task ?? {};
    const filter = { circuit, state: "active,suspect", signal };
    for await (const { items } of pagesOf((from) => client.workers.list({ ...filter, ...from }))) {
      for (const { worker_id, draining, labels, capabilities = [] } of items) {
        // The labels of another token's worker are hidden.
        const has_labels =
          Object.keys(labels).length === 0 ||
          Object.entries(requires).every(([name, value]) => labels[name] === value);
        const has_key = sealed_to === undefined || capabilities.includes(sealed_to);
        if (!asked.has(worker_id) && !draining && has_labels && has_key) return true;
      }
    }
    return false;
  }

  /** Returns undefined if the wasm cannot decide, for example because the circuit is too large for it. */
  async function byWasm({ job, threads, launch }: WitnessRun): Promise<Calculated | undefined> {
    const path = join(launch.directory, WITNESS_FILE);
    try {
      await threads.writeWitness({ ...job, witness_file: path }, launch.signal);
    } catch (error) {
      if (error instanceof ProverError && !VERDICTS.includes(error.code)) return undefined;
      throw error;
    }
    if (!warned.has(job.circuit))
      log(
        "the witness command rejects an input that the wasm accepts, so the wasm is used for such inputs. Build the calculator from this version of the circuit",
        { circuit: job.circuit },
        "warn",
      );
    warned.add(job.circuit);
    return { path };
  }

  return {
    async calculate(run) {
      const { circuit } = run.job;
      const version = await versionOf(run);
      let has_run = false;
      try {
        const path = await calculateWitness({
          ...run,
          onEnded(ended) {
            has_run = true;
            run.onEnded(ended);
          },
        });
        return { path, onAccepted: () => void trusted.set(circuit, version) };
      } catch (error) {
        const is_verdict = has_run && error instanceof ProverError && VERDICTS.includes(error.code);
        if (!is_verdict || trusted.get(circuit) === version) throw error;
        const calculated = run.files.wasm === undefined ? undefined : await byWasm(run);
        if (calculated !== undefined) return calculated;
        const waits = await hasSecondOpinion(run).catch((cause: unknown) => {
          if (cause instanceof ClientError) return true;
          throw cause;
        });
        if (!waits) throw error;
        const message = `This calculator has no accepted proof yet, and may be of another version of the circuit, so another worker checks its verdict: ${error.message}`;
        throw new ProverError(UNCONFIRMED, message, { fault: "machine" });
      }
    },
  };
}

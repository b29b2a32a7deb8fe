/**
 * Measures one replica's storage without HTTP or Raft, when it holds 900,000 operations with random IDs. Each
 * checkpoint has 500 insertions and 500 expiries. This checkout and the last release take turns. It needs Linux,
 * Git history and about 2 GB of disk space.
 */
import { cp } from "node:fs/promises";
import { startWorkerd, type Workerd } from "../../test/support/workerd.ts";
import type { Section } from "../figure.ts";
import { checkOutRelease, comparedFigures, type Sample } from "../last-release.ts";
import { writtenBytes } from "../vitals.ts";

const STORED = 900_000;
const FILLED_AT_ONCE = 25_000;
const PER_CHECKPOINT = 500;
const CHECKPOINTS = 20;
const WORKER = new URL("../storage/worker.ts", import.meta.url);

export const operationStorage: Section = {
  name: "operation-storage",
  async run({ rounds, quick, note, keep }) {
    const stored = quick ? STORED / 9 : STORED;
    const write = async ({ url }: Workerd, checkpoints: number, size: number): Promise<number> => {
      const response = await fetch(`${url}/${checkpoints}/${size}/${stored}`, {
        headers: { connection: "close" },
      });
      if (!response.ok) throw new Error(`the checkpoints failed: ${await response.text()}`);
      return Number(await response.text());
    };
    const filled = async (entry: URL): Promise<Workerd> => {
      const workerd = await keep(startWorkerd({}, [], entry));
      for (let count = 0; count < stored; count += FILLED_AT_ONCE) await write(workerd, 1, FILLED_AT_ONCE);
      return workerd;
    };
    async function* measure(workerd: Workerd): AsyncIterable<Sample> {
      // The runtime may have evicted the object during the other version's turn.
      await write(workerd, 2, PER_CHECKPOINT);
      const [began, bytes, count] = [
        performance.now(),
        writtenBytes(workerd.pid),
        CHECKPOINTS * PER_CHECKPOINT,
      ];
      const rows = await write(workerd, CHECKPOINTS, PER_CHECKPOINT);
      yield ["time", "µs each", (1e3 * (performance.now() - began)) / count];
      yield ["written", "kB each", (writtenBytes(workerd.pid) - bytes) / count / 1e3];
      yield ["billed", "rows each", rows / count];
    }

    const released = new URL("../bench/storage/worker.ts", (await checkOutRelease(note)).entry);
    await cp(WORKER, released);
    note(`filling two databases with ${stored} operations`);
    const [current, release] = await Promise.all([filled(WORKER), filled(released)]);
    return comparedFigures(`storage with ${stored} operations`, rounds, {
      current: () => measure(current),
      release: () => measure(release),
    });
  },
};

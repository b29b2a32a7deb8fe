/**
 * Measures how soon urgent tasks start on four busy workers whose proofs vary in length. The fake provers
 * record their start time and then sleep.
 */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../../test/cluster/harness.ts";
import { openPoolHarness, script } from "../../test/real-fleet/pool-harness.ts";

const WORKERS = 4;
const BACKLOG = 42;
const PROOFS_S = [1.5, 2, 9, 1.5, 3, 2, 2.5] as const;
const URGENT = 6;
const URGENT_EVERY_MS = 3_700;
const DOWNLOAD_MS = 300;

export const URGENT_TITLE = `latest start of ${URGENT} urgent tasks among ${BACKLOG} of 1.5 to 9 s, ${WORKERS} workers`;

export interface Urgent {
  /**
   * For each urgent task, how many slots became free between the first download of its file and its start. 1
   * is ideal: it took the first free slot.
   */
  readonly slots: readonly number[];
  /** Each urgent task's wait from submission to start. */
  readonly waits_ms: readonly number[];
  /** The total time to complete all tasks. */
  readonly ms: number;
}

export async function measureUrgent(url: string, checkout?: URL): Promise<Urgent> {
  const shop = await openPoolHarness(url, checkout);
  try {
    const downloadedAt = new Map<string, number>();
    shop.bucket.answer = (path, response) => {
      if (!downloadedAt.has(path)) downloadedAt.set(path, Date.now() + DOWNLOAD_MS);
      return Boolean(setTimeout(() => response.end(shop.bucket.files.get(path)), DOWNLOAD_MS));
    };
    const circuit = await shop.circuit();
    const prove = script(
      'echo $TROIKA_TASK_ID $(date +%s%3N) >> ~/starts; sleep $(cat files/seconds); echo $TROIKA_TASK_ID > "$0"',
    );
    const pools = await Promise.all(Array.from({ length: WORKERS }, () => shop.pool({ [circuit]: prove })));
    await eventually(
      "all workers are there",
      async () => (await shop.client.workers.list({ circuit })).items.length === WORKERS,
      120_000,
    );
    const start = Date.now();
    const { items } = await shop.client.tasks.batch(
      Array.from({ length: BACKLOG }, (_, n) => ({
        circuit,
        input: { n: randomUUID() },
        files: { seconds: shop.file(String(PROOFS_S[n % PROOFS_S.length])) },
      })),
    );
    const urgent: { task_id: string; path: string; at: number }[] = [];
    while (urgent.length < URGENT) {
      await sleep(URGENT_EVERY_MS);
      const [seconds, at] = [shop.file("1.5"), Date.now()];
      const taskId = await shop.submit(circuit, { priority: 100, files: { seconds } });
      urgent.push({ task_id: taskId, path: new URL(seconds.url).pathname, at });
    }
    let end = start;
    for (const item of [...items.toReversed(), ...urgent]) {
      if (!("task_id" in item)) throw new Error(`a task was refused: ${JSON.stringify(item)}`);
      const { status, error, completed_at = "" } = await shop.ended(item.task_id);
      if (status !== "completed") throw new Error(`task ${item.task_id} is ${status}: ${error}`);
      end = Math.max(end, Date.parse(completed_at));
    }
    const lines = pools.flatMap((pool) => pool.lines("starts")).map((line) => line.split(" "));
    const began = new Map(lines.map(([taskId, at]) => [taskId, Number(at)]));
    const beganAt = (taskId: string): number => began.get(taskId) ?? Infinity;
    // While there is a backlog, a task starts whenever a slot becomes free. So we can count freed slots by
    // counting the tasks that started.
    const slots = urgent.map(({ task_id, path }) => {
      const from = downloadedAt.get(path) ?? 0;
      return 1 + [...began.values()].filter((at) => at > from && at < beganAt(task_id)).length;
    });
    return { slots, waits_ms: urgent.map(({ task_id, at }) => beganAt(task_id) - at), ms: end - start };
  } finally {
    await shop.close();
  }
}

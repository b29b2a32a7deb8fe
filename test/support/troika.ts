/** Starts a cluster on plain workerd for a benchmark, and measures loads against it. */
import { drive, type Http, httpTo, type Load, type Measured, type Send } from "./generator.ts";
import { PRODUCT_TIMING } from "./timing.ts";
import { startWorkerd, type Workerd } from "./workerd.ts";

/** High enough that no benchmark reaches the backlog limit. */
const MAX_BACKLOG = "10000000";

export async function startTroika(
  variables: Readonly<Record<string, string>> = {},
  serving: readonly string[] = [],
  entry?: URL,
): Promise<Workerd> {
  const workerd = await startWorkerd(
    { ...PRODUCT_TIMING, BENCH: "on", MAX_BACKLOG, ...variables },
    serving,
    entry,
  );
  await untilReady(workerd.url);
  return workerd;
}

/** Waits until the cluster can commit writes. */
export async function untilReady(url: string): Promise<void> {
  for (;;) {
    const response = await fetch(`${url}/readyz`).catch(() => undefined);
    await response?.body?.cancel();
    if (response?.status === 200) return;
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}

/** Measures one workload, and then closes its connections. */
export async function measure(http: Http, workload: (http: Http) => Send, load: Load): Promise<Measured> {
  try {
    return await drive(workload(http), load);
  } finally {
    await http.close();
  }
}

export function measureAt(url: string, workload: (http: Http) => Send, load: Load): Promise<Measured> {
  return measure(httpTo(url, load.connections), workload, load);
}

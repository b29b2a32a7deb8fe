/**
 * Measures the dashboard in Chromium, on a cluster with 1,000 provers:
 *
 *     npx node bench/dashboard.ts
 *
 * Prints the time to the first paint, and the time that the browser works to read and draw all provers anew. Both are medians.
 * Then it counts the requests of the overview while the cluster works.
 */
import type { Page } from "playwright-core";
import { launchBrowser, visit } from "../test/browser/browser.ts";
import { startTroika } from "../test/support/troika.ts";
import { median, rounded } from "./figure.ts";

const PROVERS = 1_000;
const TIMES = 7;
const SECONDS = 10;

async function register(url: string, nth: number, slots = 4): Promise<void> {
  const worker = { worker_id: `prover-${nth}`, boot_id: "boot-1", max_concurrent_tasks: slots, circuits: [] };
  const response = await fetch(`${url}/api/v1/workers`, { method: "POST", body: JSON.stringify(worker) });
  if (!response.ok) throw new Error(`a prover was not registered: ${await response.text()}`);
  await response.body?.cancel();
}

async function repeated(measure: () => Promise<number>): Promise<number> {
  const values: number[] = [];
  while (values.length < TIMES) values.push(await measure());
  return median(values);
}

/** Returns a function that tells for how many milliseconds the page's thread has been busy. */
async function busyTime(page: Page): Promise<() => Promise<number>> {
  const session = await page.context().newCDPSession(page);
  await session.send("Performance.enable");
  return async () => {
    const { metrics } = await session.send("Performance.getMetrics");
    return 1_000 * (metrics.find(({ name }) => name === "TaskDuration")?.value ?? Number.NaN);
  };
}

/**
 * Resolves after the frame that shows this text in the heading of the slots. The page is not searched meanwhile: that would take as much
 * time as what is measured.
 */
function nextText(page: Page, text: string): Promise<void> {
  return page.evaluate(`new Promise((resolve) => {
    const heading = document.querySelector(".provers .panel h2");
    new MutationObserver((_, observer) => {
      if (!heading.textContent.includes(${JSON.stringify(text)})) return;
      observer.disconnect();
      requestAnimationFrame(() => setTimeout(resolve));
    }).observe(heading, { characterData: true, childList: true, subtree: true });
  })`);
}

function show(what: string, ms: number): void {
  console.log(`${what.padEnd(58)} ${rounded(ms)} ms`);
}

// The page reads the state of an idle cluster too seldom.
const cluster = await startTroika({ SLEEP_AFTER_MS: "0" });
const browser = await launchBrowser();
try {
  for (let nth = 0; nth < PROVERS; nth++) await register(cluster.url, nth);
  const { page, requests } = await visit(browser, cluster.url);

  const paint = await repeated(async () => {
    await page.goto("about:blank");
    await page.goto("/dashboard");
    await page.locator(".verdict").waitFor();
    return page.evaluate<number>("performance.getEntriesByName('first-contentful-paint')[0].startTime");
  });
  show("first paint", paint);

  await page.goto("/dashboard#/provers");
  await page.locator("tbody tr").first().waitFor();
  const busyMs = await busyTime(page);
  let slots = 4;
  const redraw = await repeated(async () => {
    slots += 1;
    const drawn = nextText(page, `of ${(4 * PROVERS + slots - 4).toLocaleString("en")} slots`);
    const before = await busyMs();
    await register(cluster.url, 0, slots);
    await drawn;
    return (await busyMs()) - before;
  });
  show(`${PROVERS.toLocaleString("en")} provers read and drawn anew`, redraw);

  await page.goto("/dashboard#/");
  await page.locator(".ring").waitFor();
  const first = requests.length;
  for (let second = 0; second < SECONDS; second++) {
    await register(cluster.url, 0, second + 1);
    await page.waitForTimeout(1_000);
  }
  const each = (2 * (requests.length - first)) / SECONDS;
  console.log(`${"requests every two seconds, with a write each second".padEnd(58)} ${rounded(each)}`);
} finally {
  await browser.close();
  await cluster.close();
}

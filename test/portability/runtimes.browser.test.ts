/**
 * Checks that the core behaves identically in Node, workerd and a browser, by comparing the transcript hashes
 * of simulated Raft groups. Performance isn't tested.
 */
import { expect, test } from "vitest";
import { browserMissing, launchBrowser } from "../browser/browser.ts";
import { bundle } from "../support/bundle.ts";
import { oneWorker } from "../support/one-worker.ts";
import { hashesOf } from "./runs.ts";

const RUNS = new URL("runs.ts", import.meta.url);
const SEEDS = 20;

const inNode = hashesOf(SEEDS);

test("the Raft simulation produces a different transcript for each seed", () => {
  expect(new Set(inNode).size).toBe(SEEDS);
});

test("workerd gives the same transcripts as Node", async () => {
  const contents = await bundle(RUNS, "esm");
  const miniflare = oneWorker("runs", contents);
  try {
    const response = await fetch(new URL(`?seeds=${SEEDS}`, await miniflare.ready));
    expect(await response.json()).toEqual(inNode);
  } finally {
    await miniflare.dispose();
  }
});

test("Chromium gives the same transcripts as Node", async ({ skip }) => {
  const missing = browserMissing();
  if (missing !== undefined) skip(missing);
  const browser = await launchBrowser();
  try {
    const page = await browser.newPage();
    await page.addScriptTag({ content: await bundle(RUNS, "iife") });
    expect(await page.evaluate(`bundled.hashesOf(${SEEDS})`)).toEqual(inNode);
  } finally {
    await browser.close();
  }
});

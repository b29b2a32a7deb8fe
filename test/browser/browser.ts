/**
 * Launches Debian's Chromium, and opens pages that record errors, console output and cross-origin requests.
 */
import { existsSync } from "node:fs";
import { type Browser, type BrowserContextOptions, chromium, type Page, type Request } from "playwright-core";

const CHROMIUM = process.env.CHROMIUM ?? "/usr/bin/chromium";

/**
 * Returns installation advice if Chromium is missing, or undefined if it is installed. If `CI` is set, throws
 * the advice instead.
 */
export function browserMissing(): string | undefined {
  if (existsSync(CHROMIUM)) return undefined;
  const how = `There is no ${CHROMIUM}: run "apt-get install chromium", or name another one in CHROMIUM.`;
  if (process.env.CI) throw new Error(how);
  return how;
}

export function launchBrowser(): Promise<Browser> {
  return chromium.launch({ executablePath: CHROMIUM, args: ["--no-sandbox"] });
}

/** The browser logs these messages to the console even if the page handles the failed request. */
const STATUS_NOTE = /^Failed to load resource: (the server responded with a status of [45]\d\d|net::ERR_)/;

export interface Visit {
  readonly page: Page;
  /**
   * Errors, console messages, violations of the content policy, and requests to other hosts. Must stay empty.
   */
  readonly faults: readonly string[];
  /** Method and path of each request to the API. */
  readonly requests: readonly string[];
  /** The requests still in flight, excluding event streams. */
  readonly pending: ReadonlySet<Request>;
}

/** Opens a blank page in a new browser context, and starts recording its requests and faults. */
export async function visit(
  browser: Browser,
  origin: string,
  options: BrowserContextOptions = {},
): Promise<Visit> {
  const context = await browser.newContext({
    baseURL: origin,
    viewport: { width: 1280, height: 800 },
    ...options,
  });
  const page = await context.newPage();
  const faults: string[] = [];
  const requests: string[] = [];
  const pending = new Set<Request>();
  page.on("pageerror", ({ message }) => faults.push(`error: ${message}`));
  // Content Security Policy violations show up as console errors.
  page.on("console", (message) => {
    if (!STATUS_NOTE.test(message.text())) faults.push(`console: ${message.text()}`);
  });
  page.on("requestfinished", (request) => pending.delete(request));
  page.on("requestfailed", (request) => pending.delete(request));
  page.on("request", (request) => {
    if (request.headers().accept !== "text/event-stream") pending.add(request);
    const url = new URL(request.url());
    if (url.protocol === "data:" || url.protocol === "blob:") return;
    if (url.origin !== new URL(origin).origin) faults.push(`request to ${url}`);
    requests.push(`${request.method()} ${url.pathname}`);
  });
  return { page, faults, requests, pending };
}

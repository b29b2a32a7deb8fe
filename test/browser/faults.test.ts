/** Checks that {@link visit} detects a misbehaving page, because the other browser tests rely on that. */
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { browserMissing, launchBrowser, visit } from "./browser.ts";

const HTML = { "content-type": "text/html" };
/** A Content Security Policy similar to the dashboard's. The real one is tested in `test/router`. */
const POLICY = "default-src 'none'; script-src 'self'; img-src data:; connect-src *";

describe.skipIf(browserMissing() !== undefined)("fault detection in visit()", () => {
  let server: Server;
  let browser: Browser;
  let origin: string;
  let script = "";

  beforeAll(async () => {
    server = createServer(({ url }, response) => {
      if (url === "/") response.writeHead(200, { ...HTML, "content-security-policy": POLICY });
      else response.writeHead(200, { "content-type": "text/javascript" });
      response.end(url === "/" ? "<link rel=icon href=data:,><script src=script.js></script>" : script);
    });
    await new Promise<void>((listening) => server.listen(0, "127.0.0.1", listening));
    origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    browser = await launchBrowser();
  });
  afterAll(async () => {
    await browser?.close();
    server?.close();
  });

  test.for([
    [
      "breaks the content policy",
      "document.body.append(Object.assign(new Image(), { src: '/x.png' }))",
      "Content Security Policy",
    ],
    [
      "runs a script from its own text",
      "document.body.setAttribute('onclick', 'x()')",
      "Content Security Policy",
    ],
    ["sends a request to another host", "fetch('http://127.0.0.2:9/').catch(() => {})", "request to "],
    ["has an uncaught error", "throw new Error('lost')", "error: lost"],
    ["has an unhandled rejection", "Promise.reject(new Error('lost'))", "error: lost"],
    ["writes to the console", "console.info('here')", "console: here"],
  ] as const)("reports a page that %s", async ([, text, fault]) => {
    script = `addEventListener("load", () => { ${text} });`;
    const { page, faults } = await visit(browser, origin);
    await page.goto("/");
    await expect.poll(() => faults.join("\n")).toContain(fault);
    await page.context().close();
  });

  test("reports nothing for a well-behaved page", async () => {
    script = "document.title = 'well'";
    const { page, faults } = await visit(browser, origin);
    await page.goto("/", { waitUntil: "networkidle" });
    expect(await page.title()).toBe("well");
    expect(faults).toEqual([]);
    await page.context().close();
  });
});

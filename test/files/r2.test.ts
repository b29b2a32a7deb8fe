import { afterAll, beforeAll } from "vitest";
import { type Runtime, startRuntime } from "../../testing/runtime.ts";
import { bundleWorker } from "../support/bundle.ts";
import { STORE_WORKER, storeSuite } from "./store-suite.ts";

let runtime: Runtime;
beforeAll(async () => {
  runtime = await startRuntime(await bundleWorker(STORE_WORKER), {});
});
afterAll(() => runtime.stop());

storeSuite(() => runtime.url);

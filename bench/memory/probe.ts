/**
 * Preloaded into the host and the pool with `--import`. Opens an inspector port on loopback for each of them,
 * and for the host's workerd.
 */
import { open } from "node:inspector";
import { createRequire } from "node:module";

const { PROBE_PORT, PROBE_WORKERD } = process.env;
// Threads and child processes inherit `--import`.
delete process.env.PROBE_PORT;
if (PROBE_PORT !== undefined) open(Number(PROBE_PORT), "127.0.0.1");
if (PROBE_WORKERD !== undefined) {
  const require = createRequire(import.meta.url);
  const exports: object = require("workerd");
  const module = require.cache[require.resolve("workerd")];
  if (module !== undefined) module.exports = { ...exports, default: PROBE_WORKERD };
}

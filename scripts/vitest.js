// Runs Vitest on a Node that is new enough, as `npm start` does for Troika. Only on Linux does `npm install` bring such a Node.
import { delimiter, dirname } from "node:path";
import { onNewEnoughNode } from "../cli/select-node.js";

await onNewEnoughNode(() => {
  // Tests start provers and tools as `node`.
  process.env.PATH = `${dirname(process.execPath)}${delimiter}${process.env.PATH}`;
  return import(new URL("../node_modules/vitest/vitest.mjs", import.meta.url).href);
});

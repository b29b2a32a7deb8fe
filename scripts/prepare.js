// npm runs this after `npm install` in a clone, before `npm pack`, and when it installs from a git URL.
import { onNewEnoughNode } from "../cli/select-node.js";

await onNewEnoughNode(() => import("./build-package.ts"));

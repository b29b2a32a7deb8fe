// Preload this file to print each ES module that a thread loads with `require`, along with its exports.
// Node 26.15 aborts the process if a thread is terminated while it requires one that has a default export.
const fs = require("node:fs");
const Module = require("node:module");
const types = require("node:util/types");
const threads = require("node:worker_threads");

const load = Module.prototype.require;
if (!threads.isMainThread)
  Module.prototype.require = function (/** @type {string} */ request) {
    const loaded = load.call(this, request);
    if (types.isModuleNamespaceObject(loaded))
      fs.writeSync(1, `required ${request.split("/").slice(-2).join("/")}: ${Object.keys(loaded)}\n`);
    return loaded;
  };

/**
 * Preload this file to give any Node's HTTP parser the assertion from nodejs/undici#5360. Many supported
 * versions have it, but the one that runs our tests doesn't.
 */
import assert from "node:assert";
import { subscribe } from "node:diagnostics_channel";

const changed = new WeakSet<object>();
subscribe("undici:client:connected", (message) => {
  const { socket } = Object(message);
  const key = Object.getOwnPropertySymbols(socket).find(({ description }) => description === "parser");
  const prototype = Object.getPrototypeOf(socket[key ?? ""]);
  if (changed.has(prototype)) return;
  changed.add(prototype);
  const { finish } = prototype;
  prototype.finish = function (this: { readonly paused: boolean }) {
    assert(!this.paused);
    return finish.call(this);
  };
});

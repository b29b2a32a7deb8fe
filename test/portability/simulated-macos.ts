/**
 * Preload this to make Troika believe that it runs on macOS: `process.platform` is "darwin", and /proc and
 * /sys don't exist. Node and the libraries still see the real platform, because they use it to select their
 * native binaries.
 */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";

const { platform } = process;
Object.defineProperty(process, "platform", {
  get() {
    const caller = String(new Error().stack).split("\n")[2] ?? "";
    return /node_modules|node:/.test(caller) ? platform : "darwin";
  },
});

for (const module of [fs, fs.promises]) {
  for (const name of Object.keys(module)) {
    if (!/^(access|exists|l?stat|open|readdir|readFile|readlink|writeFile)(Sync)?$/.test(name)) continue;
    const hiding = new Proxy(Reflect.get(module, name), {
      apply: (real, self, [path, ...rest]) =>
        Reflect.apply(real, self, [/^\/(proc|sys)\b/.test(String(path)) ? `/missing${path}` : path, ...rest]),
    });
    Reflect.set(module, name, hiding);
  }
}
syncBuiltinESMExports();

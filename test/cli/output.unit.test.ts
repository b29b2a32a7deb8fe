import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { shellWord } from "../../src/util/shell.ts";

test.each(["plain", "two words", "it's", "\\'; echo injected; #", "$(echo injected)\\"])(
  "a shell reads %j as one word, and no backslash is inside its quotes",
  (text) => {
    const word = shellWord(text);
    expect(execFileSync("sh", ["-c", `printf '[%s]' ${word}`], { encoding: "utf8" })).toBe(`[${text}]`);
    // fish would treat such a backslash as an escape.
    expect(word).toMatch(/^(\w|\\.|'[^'\\]*')*$/);
  },
);

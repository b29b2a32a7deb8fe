import { expect, test } from "vitest";
import { parseJson } from "../../src/api/json-file.ts";

test.each(['{"a":"é𝔽"}', '\uFEFF{"a":"é𝔽"}\r\n', '{"a":"é𝔽"}\0\0\n'])(
  "%j is read in each encoding",
  (text) => {
    for (const source of [
      text,
      Buffer.from(text),
      Buffer.from(text, "utf16le"),
      Buffer.from(text, "utf16le").swap16(),
    ]) {
      expect(parseJson(source)).toEqual({ a: "é𝔽" });
    }
  },
);

test.each(["secret", '{"a":secret}', '["secret",]', '{"a":"secret"', Buffer.from('"secreté"', "latin1")])(
  "the error for %s quotes nothing",
  (source) => {
    expect(() => parseJson(source)).toThrow(/^(?!.*ecret)/);
  },
);

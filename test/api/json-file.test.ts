import { expect, test } from "vitest";
import { parseJson } from "../../src/api/json-file.ts";

test.each(['{"a":"é𝔽"}', '\uFEFF{"a":"é𝔽"}\r\n', '{"a":"é𝔽"}\0\0\n'])(
  "parses %j as a string, UTF-8 and UTF-16",
  (text) => {
    const utf16 = () => Buffer.from(text.replace(/^\uFEFF?/, "\uFEFF"), "utf16le");
    for (const source of [text, Buffer.from(text), utf16(), utf16().swap16()]) {
      expect(parseJson(source)).toEqual({ a: "é𝔽" });
    }
  },
);

test.each(["secret", '{"a":secret}', '["secret",]', '{"a":"secret"', Buffer.from('"secreté"', "latin1")])(
  "the parse error for %s doesn't leak the file's contents",
  (source) => {
    expect(() => parseJson(source)).toThrow(/^(?!.*ecret)/);
  },
);

test.each([
  ['{"a": "NaN, [x", "b": NaN}', "Unexpected NaN at position 22 (line 1 column 23)"],
  ['{"a": "\\"",\n "b": [-Infinity]}', "Unexpected -Infinity at position 19 (line 2 column 8)"],
  ["[[ ], -1, true,\n None]", "Unexpected character at position 17 (line 2 column 2)"],
  ["[1, ]", "Unexpected character at position 4 "],
  ["secret", "Unexpected character at position 0 "],
])("the parse error for %j includes the position", (text, message) => {
  expect(() => parseJson(text)).toThrow(message);
});

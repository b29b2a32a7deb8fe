/** What the log and the coordinator are told of a failure. */
import { shortened } from "../../src/state-machine/shortened.ts";

/** Older coordinators cut the end off what is longer. */
const MESSAGE_LENGTH_MAX = 950;
const SEARCHED_LENGTH_MAX = 8_000;
/** Shorter values appear in any text by chance. */
const SECRET_LENGTH_MIN = 8;

/** Parsers quote what they cannot read, so values of the input are taken out. The name of a file is not secret. */
export function failureMessage(message: string, input: object): string {
  let text = shortened(message, SEARCHED_LENGTH_MAX);
  const secrets = new Set<string>();
  const open: unknown[] = "url" in input && "sha256" in input ? [] : [input];
  while (open.length > 0) {
    const value = open.pop();
    if (typeof value === "object" && value !== null)
      for (const inner of Object.values(value)) open.push(inner);
    else if (String(value).length >= SECRET_LENGTH_MIN) secrets.add(String(value));
  }
  for (const secret of [...secrets].sort((a, b) => b.length - a.length))
    text = text.replaceAll(secret, "[input]");
  return shortened(text, MESSAGE_LENGTH_MAX);
}

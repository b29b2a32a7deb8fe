/** Quotes the arguments of commands that we suggest to users. */

/** Quotes a string as one word. Backslashes go outside the quotes, because fish would treat them as escapes inside. */
export function shellQuoted(text: string): string {
  return `'${text.replaceAll(/['\\]/g, "'\\$&'")}'`;
}

/** Like {@link shellQuoted}, but leaves a string alone if it needs no quotes. */
export function shellWord(text: string): string {
  return /^[\w./:,-]+$/.test(text) ? text : shellQuoted(text);
}

/** Keeps the password of an address out of error messages. */

/**
 * Redacts the user name and password of `url` wherever `text` quotes them. We don't parse the address,
 * because a password that makes it invalid is just as secret.
 */
export function withoutPassword(url: string, text = url): string {
  const [, credentials] = /^(?:\w+:\/\/)?(.*@)/s.exec(url) ?? [];
  // The second replacement finds them if `fetch` has escaped some of their characters.
  return credentials ? text.replaceAll(credentials, "…@").replace(/\/\/[^\s/]*@/g, "//…@") : text;
}

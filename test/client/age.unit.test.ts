/** Tests the parsing of age identity files. */
import { generateHybridIdentity, identityToRecipient } from "age-encryption";
import { expect, test } from "vitest";
import { newIdentity, parseIdentities } from "../../src/client/age.ts";

const { identity, recipient } = await newIdentity();
const pem = (kind: string) =>
  ["BEGIN", "END"].map((end) => `-----${end} ${kind} PRIVATE KEY-----`).join("\r\nbm8ga2V5\r\n");

test.each([
  ["a plugin identity", "AGE-PLUGIN-YUBIKEY-1QQQQQQQQQQQQQQQQQQQQQQQQ"],
  ["an SSH key", pem("OPENSSH")],
  ["an SSH key", pem("RSA")],
])("%s is reported as unsupported, and the file's other keys still load", async (kind, other) => {
  const skipped: string[] = [];
  const identities = await parseIdentities(`# keys\n${other}\n${identity}\n`, (text) => skipped.push(text));
  const named = new RegExp(`^has ${kind} on line 2, but Troika supports only age's own keys[^1]*$`);
  expect([[...identities.keys()], skipped]).toEqual([[recipient], [expect.stringMatching(named)]]);
  await expect(parseIdentities(`\n${other}`)).rejects.toThrow(named);
});

test("a line that isn't any known kind of key is an error", async () => {
  await expect(parseIdentities(`${pem("RSA")}\n${identity.slice(1)}\n${identity}`)).rejects.toThrow(
    "on line 4",
  );
});

test("a file may contain both a post-quantum key and an X25519 key", async () => {
  const hybrid = await generateHybridIdentity();
  const identities = await parseIdentities(`${hybrid}\n${identity}\n`, expect.unreachable);
  expect([...identities.keys()]).toEqual([await identityToRecipient(hybrid), recipient]);
});

import { useSignal } from "@preact/signals";
import { useEffect, useRef } from "preact/hooks";
import { permissions } from "../live/permission.ts";
import { isWellFormed, noteError, session, signIn, signOut, token } from "../live/session.ts";
import { sentences } from "../model/format.ts";
import { Button } from "./basics.tsx";

const REFUSED = "The token was not accepted. Enter another one.";
const ENDED =
  "Your token is no longer accepted. It may have been revoked or have expired. Enter another one.";

/** Shows the token's name and role, and the button that signs out. */
export function Account() {
  if (token.value === undefined) return null;
  const { token: name, role } = session.value ?? {};
  return (
    <section class="account" aria-label="Account">
      {role !== undefined && (
        <span>
          Signed in as <strong>{name}</strong> ({[role, permissions.value.limit].filter(Boolean).join(", ")})
        </span>
      )}
      <button type="button" class="link" onClick={signOut}>
        Sign out
      </button>
    </section>
  );
}

/**
 * Prompts for a token, and remains until the cluster has accepted one. The token is stored only in this
 * browser, and never appears in a URL.
 */
export function SignIn() {
  const text = useSignal("");
  const remembered = useSignal(false);
  const message = useSignal(token.peek() === undefined ? "Enter a token to see its data." : ENDED);
  const field = useRef<HTMLInputElement>(null);
  useEffect(() => field.current?.focus(), []);
  const enter = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    const given = text.value.trim();
    if (!isWellFormed(given)) {
      message.value = "This isn't a token, because tokens have only ASCII characters. Copy all of it again.";
      return;
    }
    message.value = "Checking the token …";
    await signIn(given, remembered.value).catch((error: unknown) => {
      const { code, message: cause } = noteError(error);
      message.value =
        code === "unauthorized" ? REFUSED : sentences([`The token couldn't be checked: ${cause}`]);
    });
  };
  return (
    <form class="sign-in" onSubmit={enter}>
      <h1>This cluster needs a token</h1>
      <p role="status">{message}</p>
      <label>
        Token
        <input
          ref={field}
          type="password"
          autoComplete="off"
          required
          value={text}
          onInput={({ currentTarget }) => {
            text.value = currentTarget.value;
          }}
        />
      </label>
      <label class="check">
        <input
          type="checkbox"
          checked={remembered}
          onChange={({ currentTarget }) => {
            remembered.value = currentTarget.checked;
          }}
        />
        Remember it on this machine
      </label>
      <Button type="submit" tone="primary">
        Continue
      </Button>
    </form>
  );
}

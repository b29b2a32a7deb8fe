import { useSignal } from "@preact/signals";
import { setToken, token } from "../live/session.ts";
import { Button } from "./basics.tsx";

/** Prompts for a token. It is stored only in this browser, and never appears in a URL. */
export function SignIn() {
  const text = useSignal("");
  const remembered = useSignal(false);
  const enter = (event: SubmitEvent): void => {
    event.preventDefault();
    if (text.value !== "") setToken(text.value, remembered.value);
  };
  return (
    <form class="sign-in" onSubmit={enter}>
      <h1>This cluster needs a token</h1>
      <p>
        {token.value === undefined
          ? "Enter a token to see its data."
          : "The token was not accepted. Enter another one."}
      </p>
      <label>
        Token
        <input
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

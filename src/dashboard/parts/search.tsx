/** The search box, which goes straight to its only match, or else offers a choice. */
import { useSignal } from "@preact/signals";
import { warn } from "../live/actions.ts";
import { navigate } from "../routes.ts";
import { type Match, resolveSearch } from "../search.ts";
import { Dialog } from "./dialog.tsx";
import { Icon } from "./icon.tsx";

export function Search() {
  const text = useSignal("");
  const running = useSignal<object | undefined>(undefined);
  const choices = useSignal<readonly Match[]>([]);
  const close = (): void => {
    choices.value = [];
  };
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    if (text.value.trim() === "") return;
    // Searching a long history takes a while, so discard the result if the user has navigated away or started
    // another search in the meantime.
    const search = { from: location.hash, text: text.value };
    running.value = search;
    void resolveSearch(text.value).then((found) => {
      if (running.peek() !== search) return;
      running.value = undefined;
      if ("error" in found) {
        warn(found.error);
        // Give the text back, so that it can be corrected.
        text.value ||= search.text;
      } else if (location.hash === search.from) {
        const [first, second] = found.matches;
        if (second !== undefined) choices.value = found.matches;
        else if (first !== undefined) navigate(first.address);
      }
    });
    text.value = "";
  };
  return (
    <search class="search">
      <form onSubmit={submit}>
        <Icon name="search" />
        <input
          id="search"
          type="search"
          aria-label="Find tasks, tags, workers and circuits"
          placeholder={running.value ? "Searching…" : "Task, tag, file, worker, circuit"}
          value={text}
          onInput={({ currentTarget }) => {
            text.value = currentTarget.value;
          }}
          onKeyDown={({ key }) => {
            if (key === "Escape") document.getElementById("main")?.focus({ preventScroll: true });
          }}
        />
      </form>
      {choices.value.length > 0 && (
        <Dialog title="What are you looking for?" close={close} closeLabel="Back">
          <ul class="choices">
            {choices.value.map(({ title, address }) => (
              <li key={address}>
                <a href={address} onClick={close}>
                  {title}
                </a>
              </li>
            ))}
          </ul>
        </Dialog>
      )}
    </search>
  );
}

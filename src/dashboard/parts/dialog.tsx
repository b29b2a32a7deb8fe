/** Modal dialogs and confirmation prompts. */
import { signal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { tokenRefused } from "../live/session.ts";
import { route } from "../routes.ts";
import { Button } from "./basics.tsx";

/** The last element outside a dialog to have the focus. It may have lost it by being disabled. */
let opener: HTMLElement | undefined;
addEventListener("focusin", ({ target }) => {
  if (target instanceof HTMLElement && target.closest("dialog") === null) opener = target;
});

/**
 * If the focus was lost, returns it to where it was, or to the view if that place is gone or disabled. Waits for
 * the next render, which may enable a button again.
 */
export function restoreFocus(): void {
  requestAnimationFrame(() => {
    for (const element of [opener, document.getElementById("main")])
      if (document.activeElement === document.body) element?.focus({ preventScroll: true });
  });
}

export function Dialog({
  title,
  close,
  closeLabel,
  children,
}: {
  readonly title: string;
  readonly close: () => void;
  /** The label of the close button. Omit it if the children provide their own footer. */
  readonly closeLabel?: string;
  readonly children: ComponentChildren;
}) {
  const element = useRef<HTMLDialogElement>(null);
  useEffect(() => {
    element.current?.showModal();
    return restoreFocus;
  }, []);
  return (
    <dialog ref={element} onClose={close} aria-labelledby="dialog-title">
      <h2 id="dialog-title">{title}</h2>
      {children}
      {closeLabel !== undefined && (
        <footer>
          <Button onClick={close}>{closeLabel}</Button>
        </footer>
      )}
    </dialog>
  );
}

interface Prompt {
  readonly title: string;
  readonly text: ComponentChildren;
  /** The label of the confirm button, such as "Stop the leader". */
  readonly yes: string;
  readonly dangerous?: boolean;
}

const pendingPrompt = signal<(Prompt & { readonly answer: (yes: boolean) => void }) | undefined>(undefined);

/** Shows a confirmation dialog, and resolves to true if the user confirms. */
export function confirm(question: Prompt): Promise<boolean> {
  return new Promise((resolve) => {
    pendingPrompt.value = { ...question, answer: resolve };
  });
}

function end(yes: boolean): void {
  const question = pendingPrompt.peek();
  pendingPrompt.value = undefined;
  question?.answer(yes);
}

// On another screen, "Delete this task?" would seem to be about a different task.
route.subscribe(() => end(false));
tokenRefused.subscribe(() => end(false));

export function Confirmation() {
  const question = pendingPrompt.value;
  if (question === undefined) return null;
  return (
    <Dialog title={question.title} close={() => end(false)}>
      <p>{question.text}</p>
      <footer>
        <Button onClick={() => end(false)}>Back</Button>
        <Button tone={question.dangerous ? "danger" : "primary"} onClick={() => end(true)}>
          {question.yes}
        </Button>
      </footer>
    </Dialog>
  );
}

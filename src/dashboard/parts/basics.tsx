/** Elements that most views use. */
import { signal, useSignal } from "@preact/signals";
import type { ComponentChildren, RenderableProps } from "preact";
import { useEffect } from "preact/hooks";
import type { ClientError } from "../../client/index.ts";
import { abbreviate, age, exactTime } from "../model/format.ts";
import { href } from "../routes.ts";
import { Icon, type IconName } from "./icon.tsx";

const now = signal(Date.now());
/** Tick every second to update relative times, which change without any new data from the server. */
setInterval(() => {
  if (!document.hidden) now.value = Date.now();
}, 1_000);

/**
 * Shows a relative time such as `3 min ago`, with the exact time as a tooltip. Pass `words` to use a
 * different format.
 */
export function Age({ of, words = age }: { readonly of: string | undefined; readonly words?: typeof age }) {
  if (of === undefined) return <span class="muted">–</span>;
  return (
    <time dateTime={of} title={exactTime(Date.parse(of))}>
      {words(Date.parse(of), now.value)}
    </time>
  );
}

const COPIED_MS = 1_500;

export function Copy({ text, what }: { readonly text: string; readonly what: string }) {
  const copied = useSignal(false);
  const copy = async (): Promise<void> => {
    await navigator.clipboard.writeText(text);
    copied.value = true;
    setTimeout(() => {
      copied.value = false;
    }, COPIED_MS);
  };
  return <IconButton icon={copied.value ? "check" : "copy"} label={`Copy ${what}`} onClick={copy} />;
}

/** Shows an abbreviated ID, with the full ID as a tooltip. */
export function Id({ of, href }: { readonly of: string; readonly href?: string }) {
  const short = (
    <code title={of} data-id={of}>
      {abbreviate(of)}
    </code>
  );
  return href === undefined ? short : <a href={href}>{short}</a>;
}

/** Links to a task, showing its name (if any) followed by its ID. */
export function TaskLink({
  of: { task_id, name },
}: {
  readonly of: { readonly task_id: string; readonly name?: string | undefined };
}) {
  return (
    <a class="task-link" href={href("tasks", task_id)}>
      {name !== undefined && (
        <>
          <bdi>{name}</bdi>{" "}
        </>
      )}
      <Id of={task_id} />
    </a>
  );
}

export interface ButtonProps {
  readonly icon?: IconName;
  readonly tone?: "primary" | "danger" | "quiet" | undefined;
  readonly disabled?: boolean;
  readonly title?: string;
  readonly onClick?: () => unknown;
  readonly type?: "button" | "submit";
  readonly children: ComponentChildren;
}

export function Button({ icon, tone, disabled, title, onClick, type = "button", children }: ButtonProps) {
  return (
    <button type={type} class={tone} disabled={disabled} title={title} onClick={onClick}>
      {icon !== undefined && <Icon name={icon} />}
      {children}
    </button>
  );
}

/** A titled section of a view. */
export function Panel({
  title,
  aside,
  name = "",
  children,
}: {
  readonly title: ComponentChildren;
  readonly aside?: ComponentChildren;
  /** A CSS class that positions the panel in the view. */
  readonly name?: string;
  readonly children: ComponentChildren;
}) {
  return (
    <section class={`panel ${name}`}>
      <header>
        <h2>{title}</h2>
        {aside}
      </header>
      {children}
    </section>
  );
}

/** An empty state, which explains what would appear here and what to do next. */
export function Empty({
  title,
  children,
}: {
  readonly title: string;
  readonly children?: ComponentChildren;
}) {
  return (
    <div class="empty">
      <strong>{title}</strong>
      {children}
    </div>
  );
}

const LOADING_MS = 400;

/** A loading indicator that appears after a short delay, so that fast responses don't cause a flicker. */
export function Loading() {
  const isLate = useSignal(false);
  useEffect(() => {
    const timer = setTimeout(() => {
      isLate.value = true;
    }, LOADING_MS);
    return () => clearTimeout(timer);
  }, []);
  return isLate.value ? <p class="muted">Loading …</p> : null;
}

export function Failure({ error, retry }: { readonly error: ClientError; readonly retry?: () => unknown }) {
  return (
    <div class="failure" role="alert">
      <Icon name="warning" />
      <p>
        {error.message}
        {error.request_id !== undefined && (
          <small>
            Request ID <code>{error.request_id}</code> <Copy text={error.request_id} what="the request ID" />
          </small>
        )}
      </p>
      {retry !== undefined && error.retryable && <Button onClick={retry}>Try again</Button>}
    </div>
  );
}

/** An icon-only button. `label` is read by screen readers, and is also the default tooltip. */
export function IconButton(props: {
  readonly icon: IconName;
  readonly label: string;
  readonly title?: string;
  readonly onClick: () => unknown;
}) {
  const { icon, label, title = label, onClick } = props;
  return (
    <button type="button" class="quiet small" aria-label={label} title={title} onClick={onClick}>
      <Icon name={icon} />
    </button>
  );
}

/** A name and its value in a `<dl>`. */
export function Fact({
  name,
  wide,
  children,
}: RenderableProps<{ readonly name: string; readonly wide?: true }>) {
  return (
    <div class={wide && "wide"}>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </div>
  );
}

import { dismiss, notices } from "../live/actions.ts";
import { Icon } from "./icon.tsx";

/** Shows notices with the outcomes of recent actions. */
export function Notices() {
  return (
    <div class="notices" role="status" aria-live="polite">
      {notices.value.map(({ id, text, tone, error }) => (
        <p key={id} class={tone}>
          <Icon name={tone === "done" ? "check" : "warning"} />
          <span>
            {text}
            {error?.request_id !== undefined && (
              <small>
                Request ID <code>{error.request_id}</code>
              </small>
            )}
          </span>
          <button type="button" class="quiet small" aria-label="Dismiss" onClick={() => dismiss(id)}>
            <Icon name="cross" />
          </button>
        </p>
      ))}
    </div>
  );
}

/** The input controls of a schema-generated form. */
import type { FieldError } from "../../../api/problem.ts";
import { type Draft, type InputDraft, splitList } from "../../model/form.ts";
import type { Field } from "../../model/schema.ts";

interface InputProps {
  readonly draft: InputDraft;
  readonly change: (draft: Draft) => void;
  readonly revealed: boolean;
  readonly invalid: boolean;
  readonly id?: string;
  readonly label?: string;
  readonly describedBy?: string;
  readonly onPaste?: (event: ClipboardEvent) => void;
}

/**
 * Renders the control for one field. Secrets are masked with CSS instead of `type="password"`, so that
 * browsers don't offer to save them.
 */
export function Input({ draft, change, revealed, invalid, id, label, describedBy, onPaste }: InputProps) {
  const { field, text } = draft;
  const enter = ({ currentTarget }: { readonly currentTarget: { readonly value: string } }): void =>
    change({ ...draft, text: currentTarget.value });
  const common = {
    id,
    "aria-label": label,
    "aria-invalid": invalid,
    "aria-describedby": describedBy,
    class: field.secret && !revealed ? "secret" : undefined,
    value: text,
    autoComplete: "off",
    spellcheck: false,
  };
  switch (field.kind) {
    case "boolean":
      return (
        <input
          {...common}
          type="checkbox"
          value="true"
          checked={text === "true"}
          onChange={({ currentTarget }) => change({ ...draft, text: String(currentTarget.checked) })}
        />
      );
    case "choice":
      return (
        <select {...common} onChange={enter}>
          <option value="">–</option>
          {field.options.map((option) => {
            const text = JSON.stringify(option);
            return (
              <option key={text} value={text}>
                {typeof option === "string" ? option : text}
              </option>
            );
          })}
        </select>
      );
    case "json":
      return <textarea {...common} rows={Math.min(12, text.split("\n").length + 2)} onInput={enter} />;
    case "time":
      return <input {...common} type="datetime-local" step={1} onInput={enter} />;
    default:
      return (
        <input
          {...common}
          type="text"
          inputMode={field.kind === "number" ? "numeric" : undefined}
          pattern={field.kind === "text" ? field.pattern : undefined}
          onInput={enter}
          onPaste={onPaste}
        />
      );
  }
}

export function Errors({ of, id }: { readonly of: readonly FieldError[]; readonly id?: string }) {
  return (
    <span id={id} class="errors">
      {of.map(({ detail }) => (
        <span key={detail}>{detail}</span>
      ))}
    </span>
  );
}

/** Edits a list in a text area, one item per line. Pasted text is split as it is in a single field. */
export function Lines({
  item,
  texts,
  label,
  masked,
  invalid,
  change,
}: {
  readonly item: Field;
  readonly texts: readonly string[];
  readonly label: string;
  readonly masked: boolean;
  readonly invalid: boolean;
  readonly change: (texts: readonly string[]) => void;
}) {
  return (
    <textarea
      class={masked ? "secret" : undefined}
      aria-label={label}
      aria-invalid={invalid}
      placeholder="One item per line, or a JSON array"
      rows={10}
      spellcheck={false}
      value={texts.join("\n")}
      onInput={({ currentTarget }) => change(currentTarget.value.split("\n"))}
      onPaste={(event) => {
        const { value, selectionStart, selectionEnd } = event.currentTarget;
        const pasted = splitList(event.clipboardData?.getData("text") ?? "", item).join("\n");
        event.preventDefault();
        change(`${value.slice(0, selectionStart)}${pasted}${value.slice(selectionEnd)}`.split("\n"));
      }}
    />
  );
}

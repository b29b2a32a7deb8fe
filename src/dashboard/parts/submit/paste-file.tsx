/** A text area that fills in a group of fields from the contents of a JSON file. */
import { useSignal } from "@preact/signals";
import { useEffect, useId, useRef } from "preact/hooks";
import { type Entry, pastedEntries } from "../../model/form.ts";
import type { RecordField } from "../../model/schema.ts";
import { Errors } from "./input.tsx";

const NOT_AN_OBJECT = [{ pointer: "", detail: `This isn't a JSON object, such as {"a": "1"}.` }];

export function PasteFile({
  field,
  masked,
  fill,
}: {
  readonly field: RecordField;
  readonly masked: boolean;
  readonly fill: (entries: readonly Entry[]) => void;
}) {
  const id = useId();
  const element = useRef<HTMLTextAreaElement>(null);
  const isInvalid = useSignal(false);
  useEffect(() => element.current?.focus(), []);
  return (
    <div class="field">
      <textarea
        ref={element}
        class={masked ? "secret" : undefined}
        aria-label={`Contents of ${field.file}`}
        aria-invalid={isInvalid.value}
        aria-describedby={id}
        placeholder={`Paste the contents of ${field.file}. They replace the values above.`}
        rows={4}
        spellcheck={false}
        onInput={({ currentTarget: { value } }) => {
          const entries = pastedEntries(field, value);
          isInvalid.value = entries === undefined && value !== "";
          if (entries !== undefined) fill(entries);
        }}
      />
      <Errors of={isInvalid.value ? NOT_AN_OBJECT : []} id={id} />
    </div>
  );
}

/** Renders the fields of a schema-generated form. */
import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useId, useRef } from "preact/hooks";
import type { FieldError } from "../../../api/problem.ts";
import {
  type Draft,
  draftOf,
  type Entry,
  entryOf,
  errorsAt,
  type InputDraft,
  type ListDraft,
  type ObjectDraft,
  pointerTo,
  renamed,
  splitList,
  withEntry,
} from "../../model/form.ts";
import { count } from "../../model/format.ts";
import { Button, IconButton } from "../basics.tsx";
import { Prose } from "../prose.tsx";
import { Errors, Input, Lines } from "./input.tsx";
import { PasteFile } from "./paste-file.tsx";

/** State shared by all fields of a form. */
export interface FormState {
  readonly errors: readonly FieldError[];
  /** Whether secret values are shown unmasked. */
  readonly revealed: boolean;
}

interface FieldProps<Kind extends Draft = Draft> {
  readonly draft: Kind;
  readonly label: string;
  readonly pointer: string;
  readonly required: boolean;
  readonly form: FormState;
  readonly change: (draft: Draft) => void;
}

export function FormField(props: FieldProps) {
  const { draft } = props;
  switch (draft.kind) {
    case "input":
      return <InputRow {...props} draft={draft} />;
    case "list":
      return <ListFields {...props} draft={draft} />;
    case "object":
      return <ObjectFields {...props} draft={draft} />;
  }
}

/** Returns a random 248-bit integer as a decimal string. */
function randomNumber(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(31));
  return bytes.reduce((number, byte) => number * 256n + BigInt(byte), 0n).toString();
}

function InputRow({ draft, label, pointer, required, form, change }: FieldProps<InputDraft>) {
  const id = useId();
  const errors = errorsAt(form.errors, pointer);
  return (
    <div class="field" data-pointer={pointer}>
      <label for={id}>
        {label}
        {!required && <span class="muted"> optional</span>}
      </label>
      {draft.field.description !== undefined && (
        <small id={`${id}-hint`}>
          <Prose text={draft.field.description} />
        </small>
      )}
      <div class="input">
        <Input
          draft={draft}
          id={id}
          invalid={errors.length > 0}
          revealed={form.revealed}
          describedBy={`${id}-errors ${id}-hint`}
          change={change}
        />
        {draft.field.kind === "text" && draft.field.isRandom && (
          <Button onClick={() => change({ ...draft, text: randomNumber() })}>Random</Button>
        )}
      </div>
      <Errors of={errors} id={`${id}-errors`} />
    </div>
  );
}

function sizeOf({ min, max }: ListDraft["field"]): string {
  if (min === max) return `${count(min)} items.`;
  return max === Number.POSITIVE_INFINITY ? "" : `Up to ${count(max)} items.`;
}

/** Lists longer than this are always edited in a single text area. */
const ROWS_MAX = 50;

function ListFields({ draft, label, pointer, required, form, change }: FieldProps<ListDraft>) {
  const asText = useSignal(false);
  const { field, items } = draft;
  const setItems = (next: readonly Draft[]): void => change({ ...draft, items: next });
  const setTexts = (texts: readonly string[]): void =>
    setItems(texts.map((text) => draftOf(field.item, text)));
  const isFixed = field.min === field.max;
  const isSimple = !isFixed && items.every(({ kind }) => kind === "input");
  const isText = isSimple && (asText.value || items.length > ROWS_MAX);
  const parts = isText ? [] : items.map((_, i) => pointerTo(pointer, i));
  const errors = errorsAt(form.errors, pointer, parts);
  return (
    <Group
      label={label}
      required={required}
      errors={errors}
      description={[field.description, sizeOf(field)].filter(Boolean).join(" ")}
    >
      {isText ? (
        <Lines
          item={field.item}
          texts={items.map((item) => (item.kind === "input" ? item.text : ""))}
          label={`${label}, one per line`}
          masked={field.item.secret === true && !form.revealed}
          invalid={errors.length > 0}
          change={setTexts}
        />
      ) : (
        <ol class="items">
          {items.map((item, i) => (
            <li key={i}>
              <Item
                draft={item}
                label={`${label} ${i + 1}`}
                pointer={pointerTo(pointer, i)}
                form={form}
                change={(next) => setItems(items.with(i, next))}
                paste={(texts) => {
                  const pasted = texts.map((text) => draftOf(field.item, text));
                  setItems(items.toSpliced(i, isFixed ? pasted.length : 1, ...pasted).slice(0, field.max));
                }}
              />
              {!isFixed && items.length > 1 && (
                <IconButton
                  icon="cross"
                  label={`Remove ${label} ${i + 1}`}
                  onClick={() => setItems(items.toSpliced(i, 1))}
                />
              )}
            </li>
          ))}
        </ol>
      )}
      {!isFixed && (
        <div class="add">
          {!isText && items.length < field.max && (
            <Button icon="plus" tone="quiet" onClick={() => setItems([...items, draftOf(field.item)])}>
              Add
            </Button>
          )}
          {isSimple && items.length <= ROWS_MAX && (
            <Button
              tone="quiet"
              onClick={() => {
                asText.value = !asText.value;
              }}
            >
              {isText ? "Edit as separate fields" : "Paste a list"}
            </Button>
          )}
        </div>
      )}
    </Group>
  );
}

interface ItemProps extends Omit<FieldProps, "required"> {
  /** Receives the items of a pasted list. */
  readonly paste?: (texts: readonly string[]) => void;
}

function Item({ draft, label, pointer, form, change, paste }: ItemProps) {
  const id = useId();
  if (draft.kind !== "input")
    return <FormField draft={draft} label={label} pointer={pointer} required form={form} change={change} />;
  const errors = errorsAt(form.errors, pointer);
  return (
    <div class="field">
      <Input
        draft={draft}
        label={label}
        invalid={errors.length > 0}
        revealed={form.revealed}
        describedBy={id}
        change={change}
        onPaste={(event) => {
          const texts = splitList(event.clipboardData?.getData("text") ?? "", draft.field);
          if (paste === undefined || texts.length < 2) return;
          event.preventDefault();
          paste(texts);
        }}
      />
      <Errors of={errors} id={id} />
    </div>
  );
}

function Group({
  label,
  required,
  errors,
  description,
  children,
}: {
  readonly label: string;
  readonly required: boolean;
  readonly errors: readonly FieldError[];
  readonly description: string | undefined;
  readonly children: ComponentChildren;
}) {
  const id = useId();
  return (
    <fieldset class="group" aria-describedby={id}>
      <legend>
        {label}
        {!required && <span class="muted"> optional</span>}
      </legend>
      {description !== undefined && description !== "" && (
        <small>
          <Prose text={description} />
        </small>
      )}
      {children}
      <Errors of={errors} id={id} />
    </fieldset>
  );
}

function ObjectFields({ draft, label, pointer, required, form, change }: FieldProps<ObjectDraft>) {
  const { field, entries } = draft;
  const isPasting = useSignal(false);
  const buttons = useRef<HTMLDivElement>(null);
  const togglePasting = (): void => {
    isPasting.value = !isPasting.peek();
  };
  const setEntries = (next: readonly Entry[]): void => change({ ...draft, entries: next });
  const parts = entries.map(({ name }) => pointerTo(pointer, name));
  const errors = errorsAt(form.errors, pointer, parts);
  return (
    <Group label={label} required={required} errors={errors} description={field.description}>
      {field.kind === "object" ? (
        <div class="nested">
          <Entries
            entries={entries}
            pointer={pointer}
            form={form}
            change={(entry) => change(withEntry(draft, entry))}
          />
        </div>
      ) : (
        <>
          <ol class="items">
            {entries.map((entry, i) => (
              <li key={i}>
                <input
                  class="name"
                  aria-label={`Name of ${label} ${i + 1}`}
                  placeholder="Name"
                  value={entry.name}
                  onInput={({ currentTarget }) =>
                    setEntries(entries.with(i, renamed(field, entry, currentTarget.value)))
                  }
                />
                <Item
                  draft={entry.draft}
                  label={`Value of ${entry.name === "" ? `${label} ${i + 1}` : entry.name}`}
                  pointer={pointerTo(pointer, entry.name)}
                  form={form}
                  change={(next) => setEntries(entries.with(i, { ...entry, draft: next }))}
                />
                <IconButton
                  icon="cross"
                  label={`Remove ${entry.name || `${label} ${i + 1}`}`}
                  onClick={() => setEntries(entries.toSpliced(i, 1))}
                />
              </li>
            ))}
          </ol>
          <div class="add" ref={buttons}>
            <Button icon="plus" tone="quiet" onClick={() => setEntries([...entries, entryOf(field, "")])}>
              Add
            </Button>
            {field.file !== undefined && (
              <Button tone="quiet" onClick={togglePasting}>
                {isPasting.value ? "Cancel pasting" : `Paste ${field.file}`}
              </Button>
            )}
          </div>
          {isPasting.value && (
            <PasteFile
              field={field}
              masked={!form.revealed}
              fill={(pasted) => {
                setEntries(pasted);
                togglePasting();
                buttons.current?.querySelector<HTMLElement>("button:last-child")?.focus();
              }}
            />
          )}
        </>
      )}
    </Group>
  );
}

/** Renders an object's fields in a vertical stack. */
export function Entries({
  entries,
  pointer,
  form,
  change,
}: {
  readonly entries: readonly Entry[];
  readonly pointer: string;
  readonly form: FormState;
  readonly change: (entry: Entry) => void;
}) {
  return entries.map((entry) => (
    <FormField
      key={entry.name}
      draft={entry.draft}
      label={entry.label}
      pointer={pointerTo(pointer, entry.name)}
      required={entry.required}
      form={form}
      change={(draft) => change({ ...entry, draft })}
    />
  ));
}

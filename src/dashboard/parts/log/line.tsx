/** A log row with a position, time and description. It expands to show the raw JSON. */
import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { writeExactJson } from "../../../util/exact-numbers.ts";
import { curl } from "../../model/curl.ts";
import { exactTime, moment } from "../../model/format.ts";
import type { Segment } from "../../model/log.ts";
import { href } from "../../routes.ts";
import { Id } from "../basics.tsx";
import { Command } from "../command.tsx";
import { Icon } from "../icon.tsx";

export function Words({ of }: { readonly of: readonly Segment[] }) {
  return of.map((word, at) => {
    if (typeof word === "string") return word;
    if ("task" in word) return <Id key={at} of={word.task} href={href("tasks", word.task)} />;
    return (
      <a key={at} href={href("provers", word.prover)}>
        {word.prover}
      </a>
    );
  });
}

export function Line({
  place,
  at,
  json,
  request,
  children,
}: {
  /** The row's formatted log index, or a placeholder if it has none. */
  readonly place: string;
  readonly at: string | undefined;
  readonly json: unknown;
  /** The request that returns the row's JSON. */
  readonly request?: Parameters<typeof curl>[0] | undefined;
  readonly children: ComponentChildren;
}) {
  const open = useSignal(false);
  return (
    <>
      <tr>
        <td class="number muted">{place}</td>
        <td class="when">
          {at === undefined ? (
            "–"
          ) : (
            <time dateTime={at} title={exactTime(Date.parse(at))}>
              {moment(Date.parse(at), Date.now(), true)}
            </time>
          )}
        </td>
        <td>{children}</td>
        <td class="act">
          <button
            type="button"
            class="quiet small"
            aria-expanded={open.value}
            aria-label={`JSON of ${place}`}
            title="JSON"
            onClick={() => {
              open.value = !open.value;
            }}
          >
            <Icon name={open.value ? "cross" : "more"} />
          </button>
        </td>
      </tr>
      {open.value && (
        <tr class="json">
          <td colSpan={4}>
            <pre>{writeExactJson(json, 2)}</pre>
            {request !== undefined && <Command text={curl(request)} what="the command" />}
          </td>
        </tr>
      )}
    </>
  );
}

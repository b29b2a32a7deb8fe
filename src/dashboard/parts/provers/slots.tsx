import { useSignal } from "@preact/signals";
import { useLayoutEffect, useMemo, useRef } from "preact/hooks";
import type { WorkerView } from "../../../api/workers.ts";
import { drawSlots, proverAt, slotStates } from "../../model/slots.ts";
import { href, navigate } from "../../routes.ts";

/**
 * Draws one cell per slot. All cells in the same state share an SVG path, so even thousands of slots need
 * only four elements. The worker table provides the same information and links for keyboard and screen reader
 * users.
 */
export function Slots({ provers }: { readonly provers: readonly WorkerView[] }) {
  const width = useSignal(0);
  const element = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const { current } = element;
    if (current === null) return;
    const measure = (): void => {
      width.value = current.clientWidth;
    };
    measure();
    const observer = new ResizeObserver(measure);
    observer.observe(current);
    return () => observer.disconnect();
  }, []);
  // Draw nothing until the first layout has determined the width.
  const drawing = useMemo(
    () => drawSlots(width.value === 0 ? [] : provers, width.value),
    [provers, width.value],
  );
  const find = ({ offsetX, offsetY }: MouseEvent): string | undefined => proverAt(drawing, offsetX, offsetY);
  return (
    <div ref={element} class="slots">
      <svg
        aria-hidden="true"
        width={width}
        height={drawing.height}
        onMouseMove={(event) => {
          event.currentTarget.parentElement?.setAttribute("title", find(event) ?? "");
        }}
        onClick={(event) => {
          const prover = find(event);
          if (prover !== undefined) navigate(href("provers", prover));
        }}
      >
        {slotStates.map((state) => (
          <path key={state} class={state} d={drawing.paths[state]} />
        ))}
      </svg>
      {drawing.slotsPerCell > 1 && <small>Each cell represents {drawing.slotsPerCell} slots.</small>}
    </div>
  );
}

/** Tests an export whose first read from storage fails. */
import { afterEach, expect, test, vi } from "vitest";
import { State } from "../../src/state-machine/state/state.ts";
import { Machine } from "./machine.ts";

afterEach(() => vi.restoreAllMocks());

test("an export that fails to start releases its snapshot, which would keep erased inputs", () => {
  const { coordinator, records } = new Machine();
  const [snapshot, release] = [vi.spyOn(State.prototype, "snapshot"), vi.spyOn(State.prototype, "release")];
  for (const read of ["get", "keys", "live"] as const)
    vi.spyOn(records, read).mockImplementation(() => {
      throw new Error("the disk failed");
    });
  const header = { export_id: "export", cluster_id: "troika", applied_index: 0 };
  expect(() => coordinator.export(header)).toThrow("the disk failed");
  expect(release).toHaveBeenCalledExactlyOnceWith(snapshot.mock.results[0]?.value);
});

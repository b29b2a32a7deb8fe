import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { type Workspace, Workspaces } from "../../worker-sim/artifacts/workspaces.ts";

test("a task waits for a later task's first witness, instead of evicting it on a guess at its size", async () => {
  const workspaces = new Workspaces(tmpdir());
  const [giveUp, onWait, stop] = [vi.fn(), vi.fn(), new AbortController()];
  function open(name: string): Workspace {
    const directory = join(tmpdir(), name);
    void workspaces.run(directory, () => new Promise(() => {}));
    const occupant = { circuit: "new", is_urgent: false, giveUp };
    return Object.assign(workspaces.of(directory) as Workspace, { occupant, bytes_max: 1e18 });
  }
  const [earlier, later] = [open("earlier"), open("later")];
  await workspaces.beginWitness(later, stop.signal, () => true, onWait);
  const waiting = workspaces.beginWitness(earlier, stop.signal, () => true, onWait);
  await expect.poll(() => onWait.mock.calls.length).toBeGreaterThan(0);
  expect(giveUp).not.toHaveBeenCalled();
  workspaces.close(later);
  await waiting;
  expect(earlier.has_witness).toBe(true);
});

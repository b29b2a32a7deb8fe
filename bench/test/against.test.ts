import { expect, test } from "vitest";
import type { Workerd } from "../../test/support/workerd.ts";
import { measureInPairs, type Side } from "../against/pairs.ts";
import type { Row } from "../against/rows.ts";
import { verdictOf } from "../against/verdict.ts";

type Pair = readonly [now: number, before: number];

const rates = (...pairs: readonly Pair[]) => pairs.map(([now, before]) => ({ new: now, old: before }));

test("computes the confidence interval with Student's t on the log ratios", () => {
  // Logarithms of the ratios: 0.1, 0.2, 0.3, with a standard error of 0.1 / √3 and t = 4.303.
  const pairs = rates([Math.exp(0.1), 1], [Math.exp(0.2), 1], [Math.exp(0.3), 1]);
  const { median, interval } = verdictOf({ better: "higher", pairs });
  expect(median).toBeCloseTo(Math.exp(0.2), 9);
  expect(interval.map(Math.log)).toEqual([expect.closeTo(-0.0484, 4), expect.closeTo(0.4484, 4)]);
});

test("reports a regression only if the entire confidence interval is below 0.95", () => {
  const result = (...pairs: readonly Pair[]) =>
    verdictOf({ better: "higher", pairs: rates(...pairs) }).result;
  expect(result([80, 100], [81, 100], [82, 100])).toBe("FAIL");
  expect(result([80, 100], [99, 100], [82, 100])).toBe("unclear");
  expect(result([98, 100], [99, 100], [100, 100])).toBe("ok");
});

test("a version that takes longer has a ratio below 1", () => {
  const pairs = rates([120, 100], [121, 100], [122, 100]);
  expect(verdictOf({ better: "lower", pairs })).toMatchObject({ result: "FAIL", median: 100 / 121 });
});

test("alternates the versions, swaps which goes first in each pair, and discards warm-ups", async () => {
  const turns: Side[] = [];
  const amounts = { new: 1, old: 2 };
  const row: Row = {
    name: "turns",
    warmups: 1,
    times: 1,
    async open(start) {
      const { url } = await start();
      const side = url === "new" ? "new" : "old";
      return {
        async measure() {
          turns.push(side);
          return [{ name: "rate", unit: "/s", better: "higher", amount: amounts[side]++, per: 2 }];
        },
        async close() {},
      };
    },
  };
  const starts = {
    new: async () => ({ url: "new" }) as Workerd,
    old: async () => ({ url: "old" }) as Workerd,
  };
  const [rate] = await measureInPairs(row, starts, 2);
  expect(turns.join(" ")).toBe("new old old new old new new old");
  expect(rate?.pairs).toEqual(rates([2 / 2, 3 / 2], [4 / 2, 5 / 2]));
});

/** Faults in a pool's use of the addresses that it has learned from the hosts. */
import { type Mutation, test } from "../mutation.ts";

const killer = (title: string) => test("test/worker-sim/learned-addresses.unit.test.ts", title);

export const learnedAddresses: readonly Mutation[] = [
  {
    id: "learned-founding-unchecked",
    fault: "the pool sends its token to a host of a different cluster",
    file: "worker-sim/pool/connection/address-book.ts",
    before: "({ founding_id }) => founding_id === this.founding_id",
    after: "() => true",
    killer: killer(
      "a pool never sends its token to a learned address that now belongs to a different cluster",
    ),
  },
  {
    id: "learned-check-kept",
    fault: "a host that has failed gets the token without a new check",
    file: "src/client/channel.ts",
    before: "fallback?.lost(url, result);",
    after: "",
    killer: killer(
      "a learned address that has failed is checked again, even if another one has responded since",
    ),
  },
  {
    id: "learned-check-never-ends",
    fault: "a pool that was suspended trusts an old check",
    file: "worker-sim/pool/connection/address-book.ts",
    before: "isWithin(CHECK_VALID_MS, at)",
    after: "at > 0",
    killer: killer("a learned address is checked again after %s"),
  },
  {
    id: "learned-kept-after-restore",
    fault: "a pool returns to the old hosts after it has seen a restored cluster",
    file: "worker-sim/pool/connection/address-book.ts",
    before: "void this.forget();",
    after: "",
    killer: killer(
      "a pool discards its learned addresses when a configured host (%s) reports a new cluster identity",
    ),
  },
  {
    id: "learned-never-left",
    fault: "a pool does not return to its configured address",
    file: "worker-sim/pool/connection/connect.ts",
    before: "if (book.hasFailedOver) await book.review(signal);",
    after: "",
    killer: killer("a pool fails over from a configured host that is %s, and switches back when it recovers"),
  },
  {
    id: "learned-file-of-others",
    fault: "another user can choose where a pool sends its token",
    file: "worker-sim/pool/connection/address-file.ts",
    before: " || (stats.mode & 0o002) !== 0",
    after: "",
    killer: killer("an address file that %s is ignored and replaced"),
  },
  {
    id: "learned-scheme-unchecked",
    fault: "a pool sends its token without TLS",
    file: "worker-sim/pool/connection/address-book.ts",
    before: "new URL(url).protocol === scheme &&",
    after: "",
    killer: killer(
      "a pool ignores addresses with a different scheme, a remote host's loopback addresses, and non-origin URLs",
    ),
  },
  {
    id: "learned-down-member-forgotten",
    fault: "a pool forgets the public name of a member that is down",
    file: "worker-sim/pool/connection/address-book.ts",
    before: "earlier?.[key] ?? ",
    after: "",
    killer: killer(
      "a pool remembers the addresses of a host that is down, but not of one that has moved or been removed",
    ),
  },
];

/** Tests when the rows of an interrupted snapshot download are deleted. */
import { expect, test } from "vitest";
import { AbandonedDownload } from "../../src/replica/snapshot/abandoned-download.ts";
import { Damage } from "../../src/replica/storage/damage.ts";
import { Store } from "../../src/replica/storage/store.ts";
import { Disk, storageOn } from "./platform.ts";

/** Returns a replica's store in the middle of a download. */
function downloading() {
  const store = new Store(storageOn(new Disk()));
  const download = new AbandonedDownload(store);
  function append(isDownloading: boolean): void {
    const index = store.log.lastIndex + 1;
    store.write({ entries: [{ type: "barrier", index, term: 1, time: 0 }], mustSync: true });
    download.update(isDownloading);
  }
  append(false);
  store.stageTables();
  download.update(true);
  return { store, download, append };
}

test("the rows are kept for the next attempt until the log grows", () => {
  const { store, download, append } = downloading();
  download.update(false);
  expect(store.hasStaged).toBe(true);
  append(false);
  expect(store.hasStaged).toBe(false);
});

test("if the log grows during the download, the rows are deleted when it gives up", () => {
  const { store, download, append } = downloading();
  append(true);
  expect(store.hasStaged).toBe(true);
  download.update(false);
  expect(store.hasStaged).toBe(false);
});

test("a repair keeps the rows until the damage is gone", () => {
  const { store, download, append } = downloading();
  store.damage.found(new Damage("records", "wrong checksum"));
  append(false);
  expect(store.hasStaged).toBe(true);
  store.damage.markRepaired();
  download.update(false);
  expect(store.hasStaged).toBe(false);
});

test("the rows of a repair are deleted even if no event happened during its download", () => {
  const { store, download, append } = downloading();
  append(false);
  store.damage.found(new Damage("records", "wrong checksum"));
  store.stageTables();
  download.update(false);
  store.damage.markRepaired();
  append(false);
  expect(store.hasStaged).toBe(false);
});

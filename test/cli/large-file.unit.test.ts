import { mkdtempSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { openSource } from "../../cli/circuits/source.ts";
import { FILE_BYTES_MAX } from "../../src/api/constants.ts";
import { sealFile } from "../../src/client/sealed-files.ts";

test("a file above the limit is neither hashed nor encrypted", async ({ onTestFinished }) => {
  const directory = mkdtempSync(join(tmpdir(), "troika-large-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const path = join(directory, "trace.bin");
  writeFileSync(path, "");
  truncateSync(path, FILE_BYTES_MAX + 1);
  const onProgress = () => expect.unreachable("the file is read");
  await expect(sealFile(path, { onProgress })).rejects.toMatchObject({ code: "too-large" });
  await expect(openSource(path, directory)).rejects.toThrow("trace.bin is too large");
});

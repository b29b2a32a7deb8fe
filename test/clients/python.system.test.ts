/** What only programs in Python do. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { startCluster, type TestCluster } from "../../testing/index.ts";
import { hasToolchains, inCheckout, shell } from "./programs.ts";

let folder: string;
let cluster: TestCluster;

function python(code: string): Promise<string> {
  writeFileSync(join(folder, "program.py"), `import troika\nclient = troika.Client.from_env()\n${code}`);
  return shell(folder, "python3 program.py", {
    PYTHONPATH: inCheckout("clients/python"),
    TROIKA_URL: cluster.url,
  });
}

const PROVER = `
import asyncio, troika

async def prove(job):
    await asyncio.sleep(0)
    if "bad" in job.input:
        raise troika.NoProof("it is bad")
    files = [path.read_bytes() for path in sorted(job.files.iterdir())]
    job.output.write_bytes(b"".join([repr(job.input).encode(), *files]))

troika.serve(prove)
`;

describe.skipIf(!hasToolchains)("the client for Python", { timeout: 120_000 }, () => {
  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), "troika-python-"));
    const run = ["env", `PYTHONPATH=${inCheckout("clients/python")}`, "python3", "-B", "{folder}/prover.py"];
    const PROVERS_FILE = join(folder, "provers.json");
    writeFileSync(join(folder, "prover.py"), PROVER);
    writeFileSync(PROVERS_FILE, JSON.stringify({ circuits: { echo: { run, job: "{job}" } } }));
    cluster = await startCluster({ pool: { PROVERS_FILE, CIRCUITS: "echo" }, variables: { REPLICAS: "1" } });
    await cluster.client.circuits.put("echo", { system: "external" });
  }, 180_000);

  afterAll(async () => {
    await cluster?.close();
    rmSync(folder, { recursive: true, force: true });
  });

  const saved = () => readFileSync(join(folder, "result"), "utf8");

  test("a prover can be an async function", async () => {
    await python(`client.submit("echo", {"n": 1}, max_attempts=1).wait(60).save("result")`);
    expect(saved()).toBe("{'n': 1}");
    await expect(python(`client.submit("echo", {"bad": 1}).wait(60)`)).rejects.toThrow(
      /invalid-input: it is bad/,
    );
  });

  test("an input can have arrays, and a result can be a parent", async () => {
    await python(`
from array import array
first = client.submit("echo", {"x": array("Q", [1, 2**64 - 1])}).wait(60)
client.submit("echo", after=[first], files={"rest": b"!"}).wait(60).save("result")`);
    expect(saved()).toBe("{}{'x': [1, 18446744073709551615]}!");
  });

  test("a file of the wrong type is named", async () => {
    await expect(python(`client.submit("echo", files={"data": open("program.py", "rb")})`)).rejects.toThrow(
      "TypeError: the file data must be a path, bytes or a reference, not BufferedReader",
    );
  });
});

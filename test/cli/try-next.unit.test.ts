/** Tests how a developer starts the local cluster, and the commands that it then suggests. */
import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { layoutOf } from "../../cli/local-cluster/layout.ts";
import { tryNext } from "../../cli/local-cluster/try-next.ts";
import manifest from "../../package.json" with { type: "json" };

const STATE = "/home/ann/my projects/proofs/state";
const CERTIFICATE = `${STATE}/tls/cert.pem`;
const PLAIN = tryNext(
  layoutOf({ stateRoot: ".troika", replicas: 3, port: 8080, https: false }),
  undefined,
  "",
);
const LONG = tryNext(
  layoutOf({ stateRoot: STATE, replicas: 7, port: 18080, https: true }),
  CERTIFICATE,
  ` --state '${STATE}'`,
);

/** Returns the arguments that a shell sees if you paste the command with this label. */
function argumentsOf(text: string, label: string): readonly string[] {
  const [, command] = new RegExp(`^ {2}${label} +((?:.*\\\\\n)*.*)`, "m").exec(text) ?? [];
  return execFileSync("sh", ["-c", `printf '%s\\n' ${command}`], { encoding: "utf8" })
    .trimEnd()
    .split("\n");
}

test("`npm run dev` does what `npm start` does", () => {
  expect(manifest.scripts).toHaveProperty("dev", manifest.scripts.start);
});

test("the suggested commands fit in 80 columns", () => {
  expect(`${PLAIN}${LONG}`.split("\n").filter((line) => line.length > 80)).toEqual([]);
});

test("a command that continues on the next line keeps its arguments", () => {
  expect(argumentsOf(LONG, "submit a task").slice(-5)).toEqual([
    ...["submit", "merkle", expect.stringMatching(/^\{"leaves":.*\}$/)],
    ...["--state", STATE],
  ]);
  expect(argumentsOf(LONG, "find the leader")).toEqual([
    ...["curl", "-s", "--cacert", CERTIFICATE],
    ...Array.from({ length: 7 }, (_, nth) => `https://localhost:${18090 + nth}/health`),
  ]);
});

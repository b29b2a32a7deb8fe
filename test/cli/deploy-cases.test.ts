/**
 * Pins what `deploy` does for every combination of its flags and `TROIKA_URL`, on each kind of account. Its
 * guards protect data, so read every difference in `deploy-cases/` before you accept it with Vitest's `-u`.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { execWrangler } from "../../cli/project/wrangler.ts";
import { Account, startApi } from "../support/cloudflare-api.ts";
import { CLUSTER_URL, Rehearsal } from "./deploy-transcript.ts";

vi.mock("../../cli/project/wrangler.ts", async (original) => ({
  ...(await original<object>()),
  execWrangler: vi.fn(),
}));

const WITH_URL = "TROIKA_URL";
const CHOICES = [
  "--rolling",
  "--first",
  "--skip-version-check",
  "--dry-run",
  "--secrets-file=secrets.json",
  WITH_URL,
];
const COMBINATIONS = Array.from({ length: 2 ** CHOICES.length }, (_, bits) =>
  CHOICES.filter((_, at) => (bits >> at) & 1),
);

/** Runs a first deployment whose uploads start failing after the given number. */
async function interrupt(project: Rehearsal, uploads: number, args: readonly string[]): Promise<void> {
  project.uploadsLeft = uploads;
  expect(await project.deploy(args)).toContain("wrangler failed");
  project.uploadsLeft = Number.POSITIVE_INFINITY;
}

async function create(project: Rehearsal, args: readonly string[]): Promise<void> {
  expect(await project.deploy(args)).toContain("The cluster is healthy");
}

const ACCOUNTS: Readonly<Record<string, (project: Rehearsal, account: Account) => unknown>> = {
  new: () => {},
  "uploaded-by-wrangler": (project, account) => {
    project.upload(["--config", join(project.root, "wrangler.toml")]);
    account.withoutWorkersDev.add("troika");
  },
  "half-created-single-script": async (project) => {
    await create(project, []);
    rmSync(join(project.root, "troika-admin/url"));
  },
  "half-created-rolling": (project) => interrupt(project, 2, ["--rolling"]),
  "single-script": async (project, account) => {
    await create(project, []);
    account.withoutWorkersDev.add("troika");
  },
  rolling: (project) => create(project, ["--rolling"]),
};

test.for(Object.entries(ACCOUNTS))(
  "every combination of flags on the account %s",
  async ([name, prepare]) => {
    const account = new Account();
    await startApi({}, undefined, account);
    onTestFinished(() => void vi.unstubAllEnvs());
    const cases: { readonly title: string; readonly transcript: string }[] = [];
    for (const chosen of COMBINATIONS) {
      const project = new Rehearsal(account, vi.mocked(execWrangler));
      try {
        await prepare(project, account);
        const args = chosen.filter((choice) => choice !== WITH_URL).flatMap((flag) => flag.split("="));
        const transcript = await project.deploy(args, chosen.includes(WITH_URL) ? CLUSTER_URL : "");
        cases.push({ title: ["$ deploy", ...chosen].join(" "), transcript });
      } finally {
        project.close();
      }
    }
    const groups = Array.from(
      Map.groupBy(cases, ({ transcript }) => transcript),
      ([transcript, same]) => `${same.map(({ title }) => title).join("\n")}\n${transcript}\n`,
    );
    await expect(groups.join("\n")).toMatchFileSnapshot(`deploy-cases/${name}.txt`);
  },
);

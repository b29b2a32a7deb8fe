/**
 * Runs the containers in `deploy/` as plain processes, replacing mounts with their source paths and service
 * names with loopback addresses.
 */
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { INSTALLATION } from "../../process/installation.ts";
import type { Directory, StartedProcess, Variables } from "./user.ts";

export interface Service {
  readonly command: readonly string[];
  /** The executable to run. Defaults to `troika`. */
  readonly program?: string;
  readonly environment?: Variables;
  readonly volumes: readonly { readonly source: string; readonly target: string }[];
}

interface Container {
  readonly env: readonly {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: {
      readonly secretKeyRef?: { key: string };
      readonly fieldRef?: { fieldPath: string };
    };
  }[];
}

/**
 * The packages that validate the Dockerfiles and Kubernetes manifests. They are installed in the test user's
 * project instead of ours, because no other test needs them.
 */
export const VALIDATORS = "dockerfile-utils@0.16.3 kubernetes-models@5.1.0 yaml@2.9.1";

/** Extracts the `npm install` command from a Dockerfile. */
export function installCommandOf(dockerfile: string): string {
  return (
    /^RUN (npm install .*?) &&/m.exec(readFileSync(join(INSTALLATION, dockerfile), "utf8"))?.[1] ?? "false"
  );
}

export function composeMissing(): string | undefined {
  return (
    spawnSync("docker-compose", ["version"]).error && "docker-compose is not on PATH: conda-forge has it."
  );
}

/** Returns the services as validated and resolved by Compose. This doesn't need a container engine. */
export function composeServices({ path }: Directory): Readonly<Record<string, Service>> {
  const options = { cwd: path, encoding: "utf8" } as const;
  return JSON.parse(execFileSync("docker-compose", ["config", "--format", "json"], options)).services;
}

/**
 * Validates all manifests against the Kubernetes schemas, and returns the StatefulSet's pool as a service.
 * For KEDA's objects, only the job spec is validated. `given` supplies the values of secret and field
 * references.
 */
export async function podService(directory: Directory, given: Variables): Promise<Omit<Service, "volumes">> {
  directory.write(
    "validate.mjs",
    `import { readFileSync } from "node:fs";
    import { StatefulSet } from "kubernetes-models/apps/v1/StatefulSet";
    import { CronJob } from "kubernetes-models/batch/v1/CronJob";
    import { JobSpec } from "kubernetes-models/batch/v1/JobSpec";
    import { PersistentVolumeClaim } from "kubernetes-models/v1/PersistentVolumeClaim";
    import { parseAllDocuments } from "yaml";
    const read = (file) => parseAllDocuments(readFileSync(file, "utf8")).map((one) => one.toJS());
    const [pools] = read("kubernetes.yaml");
    const [scaled, , spool] = read("keda.yaml");
    const [backup, volume] = read("backup/cronjob.yaml");
    new StatefulSet(pools).validate();
    new JobSpec(scaled.spec.jobTargetRef).validate();
    new CronJob(backup).validate();
    for (const claim of [spool, volume]) new PersistentVolumeClaim(claim).validate();
    console.log(JSON.stringify(pools.spec.template.spec.containers[0]));`,
  );
  const { env }: Container = JSON.parse(await directory.run("node validate.mjs"));
  const values = env.map(({ name, value, valueFrom: from }) => [
    name,
    value ?? given[from?.secretKeyRef?.key ?? from?.fieldRef?.fieldPath ?? ""],
  ]);
  return { command: [], environment: Object.fromEntries(values) };
}

export function onLoopback(text: string, ports: Readonly<Record<string, number>>): string {
  return text.replaceAll(/\/\/coordinator-(\d):(\d+)/g, (_, nth, port) => `//127.0.0.${nth}:${ports[port]}`);
}

export function startService(
  directory: Directory,
  { program = "../node_modules/.bin/troika", command, environment = {}, volumes }: Service,
  ports: Readonly<Record<string, number>>,
): StartedProcess {
  const here = (text: string): string =>
    volumes.find(({ target }) => target === text)?.source ?? String(ports[text] ?? onLoopback(text, ports));
  const variables = Object.entries(environment).map(([name, value]) => [name, here(value)]);
  const line = `exec ${program} ${command.map((word) => `'${here(word)}'`).join(" ")}`;
  return directory.start(line, { METRICS_HOST: "127.0.0.1", ...Object.fromEntries(variables) });
}

/**
 * Runs all of a process's workers. There is one `PoolWorker` for the thread-based provers, and one for each
 * group of prover commands. Each worker has its own slots, so that a long queue for one prover doesn't block
 * the others. All workers share a single watcher for the cluster's circuit list.
 */

import { randomUUID } from "node:crypto";
import { availableParallelism, hostname } from "node:os";
import type { Client } from "../../src/client/index.ts";
import { isProvedByPool, isVerified } from "../../src/proofs/systems/catalog.ts";
import { mayUseCircuit } from "../../src/state-machine/owners.ts";
import { WASM_ONLY } from "../../src/state-machine/rejections.ts";
import { calculatorTrust } from "../commands/calculator-trust.ts";
import { createCommandProver } from "../commands/command-prover.ts";
import { entryFor, isPattern } from "../commands/entry-names.ts";
import { openFailedOutputs } from "../commands/failed-outputs.ts";
import type { CommandGroup, WitnessEntry } from "../commands/provers-file.ts";
import { createWitnessProver, provesFromWitness } from "../commands/witness-prover.ts";
import type { PoolLog } from "../log.ts";
import { divideAddressSpace } from "../machine/address-space.ts";
import { allowedMemory, type Demand, Machine, NO_DEMAND } from "../machine/admission-control.ts";
import { openCoreSets } from "../machine/core-sets.ts";
import { killOrphansOfDeadPools } from "../machine/orphans.ts";
import type { RegisteredCircuit } from "../prover/downloads/registered-circuit.ts";
import { affordableCores, estimateOf, fixedBytes } from "../prover/memory-estimate.ts";
import { MEMORY_PER_ROW } from "../prover/noir/prover.ts";
import { confirmsWrongWitness } from "../prover/second-opinion.ts";
import { createProver, type OpenProver, servedCircuits } from "../prover/thread-prover.ts";
import { poolIdentities } from "../sealed/unsealing.ts";
import { followCircuits } from "./circuits/registered-circuits.ts";
import type { Subpool } from "./circuits/served-circuits.ts";
import type { PoolConfiguration } from "./configuration.ts";
import { deliverSpool } from "./delivery/delivery.ts";
import { drainWhenIdle } from "./idle-exit.ts";
import type { PoolMetrics } from "./metrics.ts";
import { openStorage } from "./storage.ts";
import { createPoolWorker, type PoolWorker } from "./worker/worker.ts";

const NO_ENTRY =
  'The circuit has no wasm, and this pool has no entry for it in a provers file. Add one with a "witness" command, and restart the pool.';

export interface PoolOptions {
  readonly configuration: PoolConfiguration;
  readonly client: Client;
  readonly metrics: PoolMetrics;
  readonly log: PoolLog;
  /**
   * External prover commands get this environment without the pool's secrets, plus the variables that
   * describe their task.
   */
  readonly env: NodeJS.ProcessEnv;
  /**
   * The minimum interval between reads of the cluster's circuit list. While a WebSocket is open, the pool
   * reads it on demand instead of polling.
   */
  readonly read_every_ms?: number;
}

export type Pool = Pick<PoolWorker, "ready" | "held" | "slots" | "run" | "drain">;

export async function createPool(options: PoolOptions): Promise<Pool> {
  const { configuration, client, metrics, log, env, read_every_ms } = options;
  const { worker_id, threads, circuits, provers, drain_ms, idle_exit_ms, prefetch } = configuration;
  const { groups = [], witnesses = new Map<string, WitnessEntry>(), hosts = {}, names = [] } = provers ?? {};
  const entryOf = (circuit: string) => entryFor(names, circuit) ?? "";
  const hasCommands = groups.length + witnesses.size > 0;
  const threadCores = configuration.proof_cores ?? affordableCores(allowedMemory(configuration));
  const addresses = divideAddressSpace(threads, threadCores);
  const identities = await poolIdentities(configuration.identity_file);
  if (hasCommands) {
    const ended = await killOrphansOfDeadPools();
    if (ended > 0) log("stopped processes left over from an earlier pool", { processes: ended }, "warn");
  }
  const { cache, spool } = await openStorage({ ...configuration, hosts, store: client.files }, env, log);
  const shutdown = new AbortController();
  const demands = new Map<string, Demand>();
  const external = new Set<string>();
  const abis = new Map<string, RegisteredCircuit["abi"]>();
  const common = {
    unsealing: {
      identities,
      logs_errors: configuration.log_sealed_errors === true,
      isExternal: (circuit: string) => external.has(circuit),
      abiOf: (circuit: string) => abis.get(circuit),
    },
    capabilities: ["files"],
    spool,
    recovered: deliverSpool({ client, log, signal: shutdown.signal }, spool),
    machine: new Machine(
      { ...configuration, address_bytes: addresses?.data_bytes },
      fixedBytes(threads, threadCores),
    ),
    client,
    boot_id: randomUUID(),
    metrics,
    log,
    ...(drain_ms === undefined ? {} : { drain_ms }),
  };
  const labels = { host: hostname(), pid: String(process.pid), ...configuration.labels, pool_id: worker_id };

  const isChosen = (name: string) => mayUseCircuit(name, circuits && { circuits });
  const builtIn = servedCircuits.filter(isChosen);
  const { rapidsnark: program, proof_cores: cores } = configuration;
  // This doesn't use usableCores(), because rapidsnark starts a thread for every core, whatever the CPU
  // quota.
  const isConfined = program !== undefined && cores !== undefined && cores < availableParallelism();
  const coreSets = isConfined ? openCoreSets(cores) : undefined;
  if (isConfined && coreSets === undefined)
    log("rapidsnark will use all cores. Install taskset to limit it to PROOF_CORES", {}, "warn");
  const rapidsnark =
    program === undefined
      ? undefined
      : { program, scratch: cache.scratch, env: withoutSecrets(env), core_sets: coreSets };
  const threadProver = createProver({
    confirmsWrongWitness: (job, signal) => confirmsWrongWitness(client, worker_id, job, signal),
    threads,
    cores,
    thread_cores: threadCores,
    circuits: builtIn,
    cache,
    rapidsnark,
    built_in: {
      off: configuration.groth16_prover === "snarkjs",
      avx2: configuration.groth16_prover !== "built-in-no-avx2",
      spareBytes: () => common.machine.spare_bytes,
      fallbacks: common.machine,
      onUnusable: (reason) => log("using snarkjs instead of the built-in prover", { reason }, "warn"),
      store: cache.derived,
      onSwitch(circuit, points) {
        metrics.keySwitched();
        log("switched to faster proofs for a frequently used key", { circuit, points });
      },
      onBadPoints: (circuit) =>
        log(
          "discarded a key's derived points, because a proof succeeded only without them",
          { circuit },
          "warn",
        ),
      onRecompiled: (circuit) => log("switched to a faster, recompiled witness calculator", { circuit }),
      onUnrecognized: (circuit, reason) =>
        log("this witness calculator can't be recompiled, so it runs unchanged", { circuit, reason }),
      onMiscompiled: (circuit) =>
        log(
          "the recompiled witness calculator disagreed with the circuit's wasm, so the pool will use only the wasm. Please report this as a bug",
          { circuit },
          "warn",
        ),
      onFault(circuit) {
        metrics.proverFailed();
        log(
          "the built-in prover failed, so snarkjs will prove this circuit from now on",
          { circuit },
          "warn",
        );
      },
    },
  });
  const failedOutputs = hasCommands ? openFailedOutputs(common.unsealing.logs_errors) : undefined;
  const forCommands = {
    cache,
    threads: threadProver,
    env: withoutSecrets(env),
    log,
    failed_outputs: failedOutputs,
  };
  const prover = createWitnessProver({
    ...forCommands,
    entries: witnesses,
    trust: calculatorTrust(client, worker_id, log),
  });
  const inThreads = ({ name, system, artifacts, witness_only }: RegisteredCircuit): boolean =>
    witnesses.has(entryOf(name)) || isProvedByPool(system, artifacts, witness_only);
  function memoryOf(circuit: string): Demand {
    const demand = demands.get(circuit) ?? NO_DEMAND;
    const { built_in } = demand;
    return built_in === undefined || prover.triesBuiltIn(built_in.zkey)
      ? demand
      : { bytes: built_in.fallback_bytes };
  }
  const first = {
    prover,
    missingSetting: (circuit: RegisteredCircuit) => (inThreads(circuit) ? undefined : NO_ENTRY),
    async onDownloaded(
      { name, system }: RegisteredCircuit,
      { zkey, wasm }: Readonly<Record<string, string>>,
    ) {
      if (zkey === undefined || system === "noir") return;
      const has = {
        rapidsnark: rapidsnark !== undefined,
        built_in: prover.triesBuiltIn(zkey),
        wasm_bytes: addresses?.wasm_bytes,
      };
      const { demand, warning } = await estimateOf(
        { zkey, wasm: witnesses.has(entryOf(name)) ? undefined : wasm },
        has,
      );
      demands.set(name, demand);
      if (warning !== undefined)
        log("snarkjs proves this circuit", { circuit: name, reason: warning }, "warn");
    },
    assertFits: (circuit: string) => common.machine.assertFits(memoryOf(circuit)),
    pool: createPoolWorker({
      ...common,
      prover,
      worker_id,
      threads,
      labels: { threads: String(threads), ...labels },
      memoryOf,
      ...(witnesses.size > 0 ? { findProblems: prover.findProblems } : {}),
      // A prover command's worker registers only after its first download, so this worker speaks for it.
      ...(hasCommands ? {} : { capabilities: [...common.capabilities, WASM_ONLY] }),
      ...(prefetch === undefined ? {} : { prefetch }),
    }),
  };
  const commands = new Map<string, Subpool>();
  const subpools: { readonly prover: OpenProver; readonly pool: PoolWorker }[] = [first];
  for (const group of groups) {
    const groupId = `${worker_id}.${group.name}`;
    const prover = createCommandProver({
      ...forCommands,
      group,
      trust: calculatorTrust(client, groupId, log),
    });
    const { slots } = prover;
    const pool = createPoolWorker({
      ...common,
      prover,
      worker_id: groupId,
      threads: slots,
      prefetch: prefetch === 0 ? 0 : slots,
      prefetch_adapts: true,
      prefetch_needs_phases: true,
      findProblems: prover.findProblems,
      labels: withDevices(group, { slots: String(slots), ...labels }),
    });
    for (const name of Object.keys(group.commands)) commands.set(name, { prover, pool });
    subpools.push({ prover, pool });
  }

  function subpoolOf(circuit: RegisteredCircuit): Subpool | undefined {
    const { name, system, artifacts, rows = 0, abi } = circuit;
    if (!isChosen(name)) return undefined;
    // Start with a lower bound on the proof's memory, based on the size of the proving key, so that a pool
    // with too little memory can skip the download. `onDownloaded` refines the estimate.
    if (!demands.has(name))
      demands.set(name, { bytes: (artifacts.zkey?.bytes ?? 0) + MEMORY_PER_ROW * rows });
    if (!isVerified(system)) external.add(name);
    abis.set(name, abi);
    return (
      commands.get(entryOf(name)) ?? (inThreads(circuit) || provesFromWitness(circuit) ? first : undefined)
    );
  }

  const held = () => subpools.reduce((sum, { pool }) => sum + pool.held, 0);
  function drain(): void {
    for (const { pool } of subpools) pool.drain();
  }

  return {
    get ready() {
      return subpools.some(({ pool }) => pool.ready);
    },
    get held() {
      return held();
    },
    get slots() {
      return subpools.reduce((sum, { pool }) => sum + pool.slots, 0);
    },
    drain,
    async run() {
      const downloading = new Set<RegisteredCircuit>();
      const isBusy = () => held() > 0 || downloading.size > 0;
      function hasPulled(): boolean {
        const serving = subpools.filter(({ prover }) => prover.circuits.length > 0);
        return serving.length > 0 && serving.every(({ pool }) => pool.pulled);
      }
      if (idle_exit_ms !== undefined)
        void drainWhenIdle({ idle_exit_ms, isBusy, hasPulled, metrics, spool, drain, log }, shutdown.signal);
      const following = followCircuits({
        client,
        cache,
        log,
        signal: shutdown.signal,
        subpoolOf,
        wanted: (circuits ?? names).filter((name) => !isPattern(name)),
        offers: (name) =>
          subpools.some(({ prover }) => prover.circuits.some((circuit) => circuit.name === name)),
        downloading,
        messages: () => subpools.reduce((sum, { pool }) => sum + (pool.hints?.messages ?? 0), 0),
        nextMessage: () => {
          const open = subpools.flatMap(({ pool }) => (pool.hints?.open ? [pool.hints.next] : []));
          return open.length === 0 ? undefined : Promise.race(open);
        },
        ...(read_every_ms === undefined ? {} : { read_every_ms }),
      });
      try {
        await Promise.race([Promise.all(subpools.map(({ pool }) => pool.run())), following]);
      } finally {
        // Stop the workers without sending drain requests. If we are exiting because a new process has taken
        // over one worker ID, it has taken over the others too, so our requests would drain the new process.
        for (const { pool } of subpools) pool.stop();
        shutdown.abort();
        for (const { prover } of subpools.toReversed()) await prover.close();
        await cache.close();
        failedOutputs?.close();
      }
    },
  };
}

/**
 * Adds the `gpu_devices` label, which worker listings use to show GPUs. It is truncated to the limit of 256
 * characters, and omitted if the worker already has the maximum of 32 labels.
 */
function withDevices({ commands }: CommandGroup, labels: Readonly<Record<string, string>>): typeof labels {
  const gpuDevices = Object.values(commands)[0]?.gpus?.join(",").slice(0, 256);
  return gpuDevices === undefined || Object.keys(labels).length >= 32
    ? labels
    : { gpu_devices: gpuDevices, ...labels };
}

export function withoutSecrets({
  TROIKA_TOKEN: _,
  TROIKA_TOKEN_FILE: _file,
  TROIKA_IDENTITY_FILE: _identities,
  ...env
}: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return env;
}

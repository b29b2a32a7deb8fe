/**
 * Checks in a real EVM that the verifier contracts of snarkjs and bb accept calldata from the JavaScript and Python
 * clients, and that the other clients return the same values.
 */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { CircuitDefinition } from "../../src/api/circuits.ts";
import { publicWitness } from "../../src/proofs/systems/gnark/files.ts";
import { systemCapabilities } from "../../src/proofs/systems/index.ts";
import { circuitFiles, recorded, SCHEMES, type Scheme } from "../circuits/index.ts";
import { gnarkVector } from "../proofs/gnark/vectors.ts";
import { recorded as recordedNoir } from "../proofs/noir/recorded.ts";
import { startSnarkjs } from "../worker-sim/snarkjs.ts";
import {
  bbVerifier,
  type Contract,
  type Evm,
  hasEvm,
  library,
  snarkjsVerifier,
  startEvm,
} from "./evm/evm.ts";
import { ALL, BUILD_MS, hasToolchains, shell } from "./programs.ts";
import { NON_RETRYABLE_RESPONSES } from "./proxy-responses.ts";
import { pythonPath } from "./python-path.ts";
import type { Fault } from "./relays.ts";
import { cluster, connect, each, idleTask, useCluster } from "./suite.ts";

const ON_BN254 = SCHEMES.filter(({ curve }) => curve === "bn128");
const nameOf = ({ protocol, curve }: Scheme): string =>
  curve === "bn128" ? protocol : `${protocol} on ${curve}`;
const GNARK = ["0.16-plonk-range", "0.16-groth16-range-keccak256", "0.16-plonk-no-public"];
const NOIR = ["evm", "evm-no-zk"] as const;

const WEB3 = `
import json, os, troika, web3

chain = web3.Web3(web3.HTTPProvider(os.environ["EVM"]))
for task_id, contract in json.loads(os.environ["CONTRACTS"]):
    verifier = chain.eth.contract(chain.to_checksum_address(contract["address"]), abi=contract["abi"])
    *proof, signals = troika.Client(os.environ["CLUSTER"], "ann").task(task_id).wait().calldata()
    verify = verifier.functions[os.environ["FUNCTION"]]
    def verdict(signals):
        try:
            return verify(*proof, signals).call()
        except web3.exceptions.ContractLogicError:
            return "reverted"
    print(verdict(signals), verdict(signals[::-1]))
`;

/** Maps each proof's name to the ID of its completed task. */
const tasks = new Map<string, string>();
const idOf = (name: string): string => tasks.get(name) ?? "";

async function complete(
  what: string,
  definition: object,
  proof: unknown,
  publicInputs: readonly string[],
  input: Record<string, unknown> = { secret: 1 },
) {
  const { circuits, workers } = cluster.client;
  const name = `circuit-${tasks.size}`;
  const signals = publicInputs.map((_, at) => ({ name: `s${at}` }));
  const { vk_hash } = await circuits.put(name, { ...definition, signals } as CircuitDefinition);
  tasks.set(what, (await cluster.client.tasks.submit(name, { input })).task_id);
  const worker = { worker_id: name, boot_id: "boot", max_concurrent_tasks: 1, circuits: [{ name, vk_hash }] };
  await workers.register({ ...worker, capabilities: [...systemCapabilities] });
  const [lease] = await workers.pull(name, { boot_id: "boot", wait: 10 });
  await workers.complete(lease?.lease_id ?? "", { worker_id: name, proof, public_inputs: publicInputs });
}

/** Formats values as strings, in the same way as the test drivers. */
function asTexts(value: unknown, inHex: boolean): unknown {
  if (Array.isArray(value)) return value.map((part) => asTexts(part, inHex));
  return inHex && typeof value === "bigint" ? `0x${value.toString(16).padStart(64, "0")}` : String(value);
}

describe.skipIf(!hasToolchains)("calldata", () => {
  useCluster();

  beforeAll(async () => {
    for (const scheme of SCHEMES) {
      const { verifying_key, proof, public_inputs } = recorded("mul", scheme);
      await complete(nameOf(scheme), { system: scheme.protocol, verifying_key }, proof, public_inputs);
    }
    for (const { name, system, vk, commitment_hash, proof, public: witness } of GNARK.map(gnarkVector))
      await complete(name, { system, verifying_key: vk, commitment_hash }, proof, publicWitness(witness));
    for (const target of [...NOIR, "noir-recursive"] as const) {
      const { definition, proof, public_inputs, input } = recordedNoir(target);
      await complete(target, definition, proof, public_inputs, input);
    }
  });

  describe.skipIf(!hasEvm)("in an EVM (install it with `npm ci --prefix test/clients/evm`)", () => {
    const contracts = new Map<string, Contract>();
    let evm: Evm;
    beforeAll(async () => {
      await startSnarkjs();
      evm = await startEvm();
      for (const scheme of ON_BN254) {
        const { zkey } = circuitFiles("mul", scheme);
        const source = await snarkjsVerifier(scheme.protocol, zkey);
        contracts.set(scheme.protocol, await evm.deploy(source, "verifyProof"));
      }
      for (const target of NOIR) {
        const source = await bbVerifier(target, recordedNoir(target).definition.verifying_key);
        contracts.set(target, await evm.deploy(source, "verify"));
      }
    }, BUILD_MS);
    afterAll(() => evm?.close());

    /** Calls a contract with both ethers and viem. */
    function calls(name: string, functionName: string, args: readonly unknown[]): Promise<unknown>[] {
      const [ethers, viem] = [library("ethers"), library("viem")];
      const { address, abi } = contracts.get(name) ?? {};
      const verifier = new ethers.Contract(address, abi, new ethers.JsonRpcProvider(evm.url));
      const chain = viem.createPublicClient({ transport: viem.http(evm.url) });
      return [verifier[functionName](...args), chain.readContract({ address, abi, functionName, args })];
    }

    test.each(ON_BN254)(
      "ethers and viem: the $protocol proof verifies, and fails with different signals",
      async ({ protocol }) => {
        const verdicts = (args: readonly unknown[]) => Promise.all(calls(protocol, "verifyProof", args));
        const args = await cluster.client.tasks.calldata(idOf(protocol));
        expect(await verdicts(args)).toEqual([true, true]);
        expect(await verdicts(args.with(-1, [1n, 2n]))).toEqual([false, false]);
      },
    );

    test.each(NOIR)(
      "ethers and viem: Noir's %s proof verifies, and reverts with a changed input",
      async (target) => {
        const [proof, [first, ...others]] = await cluster.client.tasks.calldata<[string, string[]]>(
          idOf(target),
        );
        expect(await Promise.all(calls(target, "verify", [proof, [first, ...others]]))).toEqual([true, true]);
        const changed = calls(target, "verify", [proof, [`0x${"0".repeat(64)}`, ...others]]);
        await Promise.all(changed.map((call) => expect(call).rejects.toThrow("revert")));
      },
    );

    test.for([
      { FUNCTION: "verifyProof", names: ON_BN254.map(({ protocol }) => protocol), refusal: "False" },
      { FUNCTION: "verify", names: NOIR, refusal: "reverted" },
    ])(
      "web3.py: $FUNCTION accepts each proof, but not with different signals",
      {
        timeout: BUILD_MS,
      },
      async ({ FUNCTION, names, refusal }) => {
        const printed = await shell(".", 'python3 -c "$WEB3"', {
          PYTHONPATH: pythonPath("web3==8.0.0"),
          CONTRACTS: JSON.stringify(names.map((name) => [idOf(name), contracts.get(name)])),
          FUNCTION,
          CLUSTER: cluster.url,
          EVM: evm.url,
          no_proxy: "127.0.0.1",
          WEB3,
        });
        expect(printed).toBe(`True ${refusal}\n`.repeat(names.length));
      },
    );
  });

  test.each(GNARK)("matches gnark's MarshalSolidity output plus the public signals (%s)", async (name) => {
    const { files, public: witness } = gnarkVector(name);
    const expected = [files.proof_solidity, publicWitness(witness).map(BigInt)];
    expect(await cluster.client.tasks.calldata(idOf(name))).toEqual(expected);
  });

  test.concurrent.for(ALL)(
    "%s: matches the JavaScript client's values and types for every proof system",
    async (language, context) => {
      const { run } = await connect(language, context);
      for (const id of [...SCHEMES.map(nameOf), ...GNARK, ...NOIR].map(idOf)) {
        const expected = asTexts(await cluster.client.tasks.calldata(id), language === "rust");
        expect(await run({ do: "calldata", id })).toEqual(expected);
      }
    },
  );

  each(ALL, "is never built from the first two points of a Groth16 proof", async ({ relays, ask }) => {
    const cut: Fault = ({ body }) => ({
      status: 200,
      body: Buffer.from(body.toString().split(",[", 2).join(",[")),
    });
    relays.fail(({ line }) => (line.includes("file=calldata") ? cut : undefined));
    const { error } = await ask({ do: "calldata", id: idOf("groth16 on bls12381") });
    expect(error?.code).toBe("unexpected-answer");
  });

  test("is rejected for a Noir proof that no contract verifies", async () => {
    await expect(cluster.client.tasks.calldata(idOf("noir-recursive"))).rejects.toThrow(
      /made for other Noir programs.*target evm/,
    );
  });

  test("is unavailable for a task without a proof", async () => {
    await expect(cluster.client.tasks.calldata(await idleTask())).rejects.toMatchObject({
      code: "proof-not-found",
    });
  });

  each(ALL, "is never built from a truncated or non-Troika response", async ({ relays, ask }) => {
    const cut: Fault = ({ body }) => ({ status: 200, body: body.subarray(0, body.lastIndexOf(",[")) });
    for (const fault of [cut, ...NON_RETRYABLE_RESPONSES.map(([reply]) => reply)]) {
      relays.fail(({ line }) => (line.includes("file=calldata") ? fault : undefined));
      expect((await ask({ do: "calldata", id: idOf("groth16") })).error?.code).toBe("unexpected-answer");
    }
  });
});

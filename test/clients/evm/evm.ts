/**
 * Compiles the verifiers of snarkjs with solc, and runs them in Foundry's anvil.
 * `npm ci --prefix test/clients/evm` installs both.
 */
import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import * as snarkjs from "snarkjs";
import { startGuarded } from "../../../process/guarded.ts";
import { inCheckout } from "../programs.ts";

/**
 * Loads an EVM library on demand. The result is untyped, so that `npm run types` passes even if the libraries
 * aren't installed.
 */
export const library: NodeJS.Require = createRequire(import.meta.url);
export const hasEvm: boolean = existsSync(new URL("node_modules", import.meta.url));

export interface Contract {
  readonly address: string;
  readonly abi: readonly object[];
}

export interface Evm {
  readonly url: string;
  deployVerifier(protocol: string, zkey: string): Promise<Contract>;
  close(): Promise<void>;
}

async function compileVerifier(protocol: string, zkey: string): Promise<{ abi: object[]; code: string }> {
  const template = readFileSync(
    inCheckout(`node_modules/snarkjs/templates/verifier_${protocol}.sol.ejs`),
    "utf8",
  );
  const content = await Reflect.get(snarkjs.zKey, "exportSolidityVerifier")(zkey, { [protocol]: template });
  const settings = {
    optimizer: { enabled: true },
    outputSelection: { "*": { "*": ["abi", "evm.bytecode.object"] } },
  };
  const input = { language: "Solidity", sources: { verifier: { content } }, settings };
  const { contracts, errors } = JSON.parse(library("solc").compile(JSON.stringify(input)));
  if (contracts === undefined) throw new Error(JSON.stringify(errors));
  const { abi, evm } = contracts.verifier[Object.keys(contracts.verifier)[0] ?? ""];
  return { abi, code: `0x${evm.bytecode.object}` };
}

export async function startEvm(): Promise<Evm> {
  const anvil = startGuarded({
    command: process.execPath,
    args: [inCheckout("test/clients/evm/node_modules/.bin/anvil"), "--host", "127.0.0.1", "--port", "0"],
    cwd: import.meta.dirname,
    env: process.env,
    grace_ms: 2_000,
  });
  anvil.stderr.pipe(process.stderr);
  const url = await new Promise<string>((resolve, reject) => {
    createInterface({ input: anvil.stdout })
      .on(
        "line",
        (line) => line.startsWith("Listening on ") && resolve(line.replace("Listening on ", "http://")),
      )
      .on("close", () => reject(new Error("anvil has ended")));
  });
  async function deployVerifier(protocol: string, zkey: string): Promise<Contract> {
    const { abi, code } = await compileVerifier(protocol, zkey);
    const { createWalletClient, http, publicActions } = library("viem");
    const chain = createWalletClient({ transport: http(url), pollingInterval: 50 }).extend(publicActions);
    const [account] = await chain.getAddresses();
    const hash = await chain.deployContract({ abi, bytecode: code, account, chain: null });
    return { abi, address: (await chain.waitForTransactionReceipt({ hash })).contractAddress };
  }
  return { url, deployVerifier, close: anvil.end };
}

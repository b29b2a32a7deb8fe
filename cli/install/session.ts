/** Tests credentials before they are installed, so that bad ones don't replace those of a working service. */
import { setTimeout as sleep } from "node:timers/promises";
import { getCACertificates, setDefaultCACertificates } from "node:tls";
import { Problem } from "../../process/problem.ts";
import { sentence } from "../../process/sentence.ts";
import { isUntrusted } from "../../src/client/errors.ts";
import { type Client, ClientError, createClient } from "../../src/client/index.ts";
import { printable } from "../../src/telemetry/printable.ts";
import type { Credentials } from "../tokens/credentials.ts";

/** How long a host can take to start accepting a new token. */
export const NEW_TOKEN_MS = 2_000;

export function acceptedSession(
  credentials: Credentials,
  serviceCAs: readonly string[] = [],
): ReturnType<Client["session"]> {
  const { url, token, authority } = credentials;
  // A service doesn't inherit this shell's NODE_EXTRA_CA_CERTS, so the check must pass without it.
  const shellCAs = getCACertificates("default");
  const clusterCAs = authority === undefined ? serviceCAs : [...serviceCAs, authority];
  setDefaultCACertificates([...getCACertificates("bundled"), ...clusterCAs]);
  const client = createClient({ url, token, retry_for_ms: NEW_TOKEN_MS });
  return client
    .session()
    .catch(() => sleep(NEW_TOKEN_MS).then(() => client.session()))
    .catch((error: unknown) => {
      if (!(error instanceof ClientError)) throw error;
      // The usual advice, NODE_EXTRA_CA_CERTS, doesn't apply to a service.
      if (isUntrusted(error.cause))
        throw new Problem(
          `Cannot reach ${url}: its certificate is from an unknown CA. Add the CA's certificate to ca.pem in the token directory, even if the operating system already trusts it. Nothing was installed.`,
        );
      const advice =
        error.code === "unauthorized" ? " Create a new token directory with `troika token --out`." : "";
      throw new Problem(`${sentence(printable(error.message))}${advice} Nothing was installed.`);
    })
    .finally(() => setDefaultCACertificates([...shellCAs, ...clusterCAs]));
}

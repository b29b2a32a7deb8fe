/** Tests the command that the "Connect a worker" dialog shows. */
import { expect, test } from "vitest";
import { poolCommand } from "../../src/dashboard/model/pool-command.ts";
import { absent, replica } from "./overviews.ts";

const certificateExpires = "2029-03-28T20:26:29.000Z";
const hosts = [1, 2, 3].map((nth) =>
  replica(nth, { address: `https://10.0.0.${nth}:9443`, certificate_expires: certificateExpires }),
);

test("the command includes the CA and all hosts if they use a private CA", () => {
  expect(poolCommand("https://10.0.0.1:8443", hosts, true)).toEqual({
    text: "TROIKA_TOKEN=… NODE_EXTRA_CA_CERTS=ca.pem TROIKA_URL=https://10.0.0.1:8443,https://10.0.0.2:8443,https://10.0.0.3:8443 troika pool",
    hasPrivateCa: true,
  });
});

test("the command uses only the page's own address if the page isn't served directly by a host", () => {
  expect(poolCommand("https://troika.example", hosts, false).text).toBe(
    "NODE_EXTRA_CA_CERTS=ca.pem TROIKA_URL=https://troika.example troika pool",
  );
});

test("the command needs only the address on Cloudflare and on localhost", () => {
  const replicas = [replica(1), replica(2, { address: "REPLICA_2" }), absent(3, "replica-unreachable")];
  for (const url of ["https://troika.example", "http://localhost:8080"])
    expect(poolCommand(url, replicas, false)).toEqual({
      text: `TROIKA_URL=${url} troika pool`,
      hasPrivateCa: false,
    });
});

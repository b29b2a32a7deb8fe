import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { expect, onTestFinished, test, vi } from "vitest";
import { listeningUrls, resolvedUrls } from "../../cli/install/machine-urls.ts";

const hostAt = (url: string) => ({
  v: 1 as const,
  replica: "a",
  cluster_id: "a",
  public: url,
  peers: {},
  keys: {},
});

test("a backup lists the addresses at which other machines can reach the host", () => {
  const interfaces = {
    lo: [{ address: "127.0.0.1", internal: true }],
    eth0: ["10.0.0.1", "169.254.0.1", "2001:db8::1", "fe80::1"].map((address) => ({
      address,
      internal: false,
    })),
  };
  const spy = vi.spyOn(os, "networkInterfaces").mockReturnValue(interfaces as never);
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
  for (const name of ["queue.example.com", "[::]"])
    expect(listeningUrls(hostAt(`https://${name}:8443`))).toEqual([
      "https://10.0.0.1:8443",
      "https://[2001:db8::1]:8443",
    ]);
  expect(listeningUrls(hostAt("https://10.0.0.1:8443"))).toEqual(["https://10.0.0.1:8443"]);
});

test("peer addresses are saved as IP addresses with the clients' port", async () => {
  const urls = await resolvedUrls(
    ["https://localhost:9443", "https://[2001:db8::2]:9443"],
    hostAt("https://a:8443"),
  );
  expect(urls).toEqual(expect.arrayContaining(["https://127.0.0.1:8443", "https://[2001:db8::2]:8443"]));
});

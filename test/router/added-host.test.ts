/** Tests the router of a host that joined the cluster after it was bootstrapped. */
import { expect, test } from "vitest";
import { broken, fakeGroup } from "./fake-group.ts";
import { sendRequest } from "./send-request.ts";

test("the router finds its own replica after all the original members have left", async () => {
  const fake = fakeGroup();
  fake.behave("coordinator-1", broken);
  fake.behave("coordinator-2", () => ({ type: "answer", applied_index: 9, result: { items: [] } }));
  const host = {
    CLUSTER_ID: "moved",
    REPLICAS: "1",
    HOST_REPLICA: "coordinator-2",
    HOST_URL: "https://127.0.0.2:8443",
    PEERS: "coordinator-1=https://127.0.0.1:9443,coordinator-2=https://127.0.0.2:9443",
  };
  expect((await sendRequest(fake, "/api/v1/circuits", {}, host)).status).toBe(200);
});

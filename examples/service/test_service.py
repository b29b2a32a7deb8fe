"""Run these with `pytest`. The tests pause the circuit, so that tasks are guaranteed to be pending during a restart."""

from typing import Any

import httpx2
import troika
from conftest import Server, eventually


def post(service: Server, name: str, secret: str) -> httpx2.Response:
    body = {"name": name, "preimage": [secret, "1"]}
    return httpx2.post(f"{service.url}/proofs", json=body, timeout=60, trust_env=False)


def order(service: Server, secret: int) -> str:
    return str(post(service, f"order {secret}", str(secret)).raise_for_status().json()["id"])


def collected(service: Server, id: str) -> Any:
    def get() -> Any:
        return httpx2.get(f"{service.url}/proofs/{id}", timeout=60, trust_env=False).raise_for_status().json()

    eventually(lambda: get()["status"] != "open", f"the service had collected {id}")
    return get()


def test_no_restart_loses_a_proof(cluster: Server, service: Server) -> None:
    client = troika.Client(cluster.url)
    client.call("POST", "/api/v1/circuits/preimage/pause")
    ids = [order(service, 1)]
    service.kill()
    service.start()
    ids.append(order(service, 2))
    cluster.stop()
    cluster.start()
    ids.append(order(service, 3))
    client.call("POST", "/api/v1/circuits/preimage/resume")
    for id in ids:
        assert collected(service, id)["result"]["proof"] == client.task(id).wait(0).proof


def test_what_ends_while_the_service_is_down_is_collected(cluster: Server, service: Server) -> None:
    client = troika.Client(cluster.url)
    client.call("POST", "/api/v1/circuits/preimage/pause")
    proved, cancelled = order(service, 4), order(service, 5)
    service.kill()
    client.task(cancelled).cancel()
    client.call("POST", "/api/v1/circuits/preimage/resume")
    proof = client.task(proved).wait(120).proof
    service.start()
    assert collected(service, proved)["result"]["proof"] == proof
    assert collected(service, cancelled) == {"status": "cancelled", "result": None}

    # A canceled proof can be ordered again, and a duplicate order returns the original task.
    assert collected(service, order(service, 5))["status"] == "completed"
    assert order(service, 4) == proved
    assert [task["task_id"] for task in client.list(name="order 4")] == [proved]
    assert post(service, "order 6", "no number").status_code == 422

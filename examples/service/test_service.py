"""Run these with `pytest`. The tests pause the circuit, so that tasks are guaranteed to be pending during a restart."""

from typing import Any

import httpx2
import troika
from conftest import Server, eventually


def post(service: Server, id: str, secret: str) -> httpx2.Response:
    body = {"id": id, "preimage": [secret, "1"]}
    return httpx2.post(f"{service.url}/proofs", json=body, timeout=60, trust_env=False)


def order(service: Server, secret: int) -> str:
    return str(post(service, f"order-{secret}", str(secret)).raise_for_status().json()["id"])


def task_of(client: troika.Client, id: str) -> troika.Task:
    (fields,) = client.list(name=id)
    return client.task(fields["task_id"])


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
        assert collected(service, id)["result"]["proof"] == task_of(client, id).wait(0).proof


def test_what_ends_while_the_service_is_down_is_collected(cluster: Server, service: Server) -> None:
    client = troika.Client(cluster.url)
    client.call("POST", "/api/v1/circuits/preimage/pause")
    proved, cancelled = order(service, 4), order(service, 5)
    service.kill()
    task_of(client, cancelled).cancel()
    client.call("POST", "/api/v1/circuits/preimage/resume")
    proof = task_of(client, proved).wait(120).proof
    service.start()
    assert collected(service, proved)["result"]["proof"] == proof
    assert collected(service, cancelled) == {"status": "cancelled", "result": None}

    # A canceled proof can be ordered again.
    assert collected(service, order(service, 5))["status"] == "completed"
    assert post(service, "order-6", "no number").status_code == 422


def test_a_task_that_an_operator_retries_is_booked(cluster: Server, service: Server) -> None:
    client = troika.Client(cluster.url)
    client.call("POST", "/api/v1/circuits/preimage/pause")
    id = order(service, 10)
    task = task_of(client, id)
    task.cancel()
    assert collected(service, id)["status"] == "cancelled"
    client.call("POST", "/api/v1/circuits/preimage/resume")
    task.retry()
    eventually(lambda: collected(service, id)["status"] == "completed", f"the service had booked {id}")
    assert collected(service, id)["result"]["proof"] == task.wait(0).proof


def test_an_order_is_booked_once_even_if_the_cluster_forgets_its_task(cluster: Server, service: Server) -> None:
    client = troika.Client(cluster.url)
    id = order(service, 7)
    first = collected(service, id)
    assert first["status"] == "completed"

    # Another order for the same input shares the task, but has its own row.
    post(service, "same-input", "7").raise_for_status()
    assert collected(service, "same-input") == first

    task_of(client, id).delete()
    assert collected(service, order(service, 7)) == first
    assert post(service, id, "8").status_code == 409
    assert list(client.list(name=id)) == []


def test_an_order_whose_task_is_lost_can_be_placed_again(cluster: Server, service: Server) -> None:
    client = troika.Client(cluster.url)
    client.call("POST", "/api/v1/circuits/preimage/pause")
    id = order(service, 9)
    service.kill()
    task = task_of(client, id)
    task.cancel()
    task.delete()
    client.call("POST", "/api/v1/circuits/preimage/resume")
    service.start()
    assert collected(service, id)["status"] == "not-found"
    assert collected(service, order(service, 9))["status"] == "completed"

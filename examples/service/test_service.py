"""Run these with `pytest`. The tests pause the circuit, so that tasks are guaranteed to be pending during a restart."""

from typing import Any

import httpx2
import troika
from conftest import Server, eventually


def post(service: Server, id: str, secret: str) -> httpx2.Response:
    body = {"id": id, "preimage": [secret, "1"]}
    return httpx2.post(f"{service.url}/proofs", json=body, headers={"x-user": "ann"}, timeout=60, trust_env=False)


def get(service: Server, id: str, user: str = "ann") -> httpx2.Response:
    return httpx2.get(f"{service.url}/proofs/{id}", headers={"x-user": user}, timeout=60, trust_env=False)


def order(service: Server, secret: int) -> str:
    return str(post(service, f"order-{secret}", str(secret)).raise_for_status().json()["id"])


def task_of(client: troika.Client, id: str) -> troika.Task:
    (fields,) = client.list(name=id)
    return client.task(fields["task_id"])


def collected(service: Server, id: str) -> Any:
    eventually(lambda: get(service, id).json()["status"] != "open", f"the service had collected {id}")
    return get(service, id).json()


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
    assert collected(service, cancelled) == {"status": "failed", "result": None}


def test_an_order_keeps_its_first_valid_input(cluster: Server, service: Server) -> None:
    client = troika.Client(cluster.url)
    client.call("POST", "/api/v1/circuits/preimage/pause")
    assert [post(service, "kept", secret).status_code for secret in ("no number", "6", "11", "6")] == [
        422,
        202,
        409,
        202,
    ]
    client.call("POST", "/api/v1/circuits/preimage/resume")
    assert collected(service, "kept")["result"]["proof"] == task_of(client, "kept").wait(0).proof


def test_only_its_user_reads_an_order_and_an_unedited_deployment_refuses_everyone(service: Server) -> None:
    id = order(service, 12)
    assert [get(service, id, user).status_code for user in ("ann", "bob", "")] == [200, 404, 401]
    service.stop()
    del service.variables["DEVELOPMENT"]
    service.start()
    assert [get(service, id).status_code, post(service, id, "12").status_code] == [401, 401]


def test_a_broken_machine_fails_no_order(cluster: Server, service: Server) -> None:
    client = troika.Client(cluster.url)
    client.call("POST", "/api/v1/circuits/preimage/pause")
    id = order(service, 10)
    service.kill()
    # The pool is drained, so that only our broken worker takes the task.
    for worker in client.call("GET", "/api/v1/workers")["items"]:
        client.call("POST", f"/api/v1/workers/{worker['worker_id']}/drain")
    circuits = [{"name": "preimage", "vk_hash": client.call("GET", "/api/v1/circuits/preimage")["vk_hash"]}]
    broken = {"worker_id": "broken", "boot_id": "1", "max_concurrent_tasks": 1, "circuits": circuits}
    client.call("POST", "/api/v1/workers", broken)
    client.call("POST", "/api/v1/circuits/preimage/resume")
    (lease,) = client.call("POST", "/api/v1/workers/broken/pull", {"boot_id": "1", "max": 1, "wait": 20})["leases"]
    failure = {"worker_id": "broken", "error_code": "exit-1", "retryable": False}
    client.call("POST", f"/api/v1/leases/{lease['lease_id']}/fail", failure)
    client.call("DELETE", "/api/v1/workers/broken")
    assert [task["status"] for task in client.list(name=id)] == ["failed"]

    cluster.stop()
    cluster.start()
    service.start()
    assert collected(service, id)["status"] == "completed"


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
    assert collected(service, id)["status"] == "lost"
    assert collected(service, order(service, 9))["status"] == "completed"

"""A shop that orders proofs. It subclasses the client, mocks it in its tests, and retries waits that time out."""

import asyncio
import pickle
from typing import Any
from unittest import mock

import troika


class Tagged(troika.Client):
    def submit(self, circuit: str, input: Any = None, **options: Any) -> troika.Task:
        return super().submit(circuit, input, tags=["python-shop"], **options)


class Column(list[dict[str, int]]):
    """Like a pandas Series or a NumPy array, this has no truth value."""

    def __bool__(self) -> bool:
        raise ValueError("the truth value of a column is ambiguous")


def order(client: troika.Client, circuit: str, block: int, patience: float = 60) -> str:
    """Describes the order's outcome. It cancels the task after two waits have timed out."""
    try:
        task = client.submit(circuit, {"python": block})
        for _ in range(2):
            try:
                return f"proved {task.wait(timeout=patience).read().decode()}"
            except TimeoutError:
                continue
        task.cancel()
        return f"proved late {task.wait().read().decode()}"
    except troika.TaskFailed as error:
        return f"task {error.code}"
    except troika.Error as error:
        # The shop's process pool pickles its errors.
        copy = pickle.loads(pickle.dumps(error))
        return f"{type(copy).__name__} {copy.code}, retryable {copy.retryable}"


async def wait_briefly(task_id: str) -> None:
    async with troika.AsyncClient.from_env() as client:
        try:
            await asyncio.wait_for(client.task(task_id).wait(), 0.2)
        except asyncio.TimeoutError:
            print("asyncio timeout:", (await client.task(task_id).get())["status"])


with Tagged.from_env() as client:
    print(order(client, "echo", 1))
    print(order(client, "idle", 2, patience=0.2))
    print(order(client, "missing", 3))

    fake = mock.create_autospec(troika.Client, instance=True)
    fake.submit.return_value = mock.create_autospec(troika.Task, instance=True)
    fake.submit.return_value.wait.side_effect = troika.TaskFailed({"task_id": "fake", "status": "failed"})
    print(order(fake, "echo", 4))
    with mock.patch.object(troika.Client, "submit", side_effect=troika.Unavailable("unreachable", "down", 0, True)):
        print(order(client, "echo", 4))

    try:
        client.batch("idle", [{"python": 5}, troika.Request({"python": 6}, max_attempts=101)])
    except troika.BatchError as error:
        print("batch:", *(type(result).__name__ for result in error.results))

    tasks = client.batch("idle", Column([{"python": 7}, {"python": 8}]))
    tasks[0].cancel()
    try:
        for ended in client.wait_many(tasks, timeout=0.2):
            print("ended:", ended.status)
    except TimeoutError:
        print("timeout of many")
    asyncio.run(wait_briefly(tasks[1].id))

    try:
        client.submit("idle", files={"trace": "missing.bin"})
    except FileNotFoundError:
        print("missing file")

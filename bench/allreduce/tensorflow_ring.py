"""Like gloo.py, for the ring all-reduce over gRPC of TensorFlow's MultiWorkerMirroredStrategy."""
import contextlib
import json
import multiprocessing
import os
import socket
import statistics
import sys
import time

MIN_OPERATIONS = 5


def run_rank(rank: int, addresses: list[str]) -> None:
    os.environ["TF_CONFIG"] = json.dumps({"cluster": {"worker": addresses}, "task": {"type": "worker", "index": rank}})
    import tensorflow as tf  # after the fork

    strategy = tf.distribute.MultiWorkerMirroredStrategy()

    @tf.function
    def summed(vector: tf.Tensor) -> tf.Tensor:
        return strategy.run(lambda: tf.distribute.get_replica_context().all_reduce("SUM", tf.identity(vector)))

    def timed(vector: tf.Tensor) -> float:
        started = time.perf_counter()
        summed(vector)
        return time.perf_counter() - started

    rows = []
    for size in map(int, sys.argv[1].split(",")):
        vector = tf.random.normal([size // 4])
        warm_up = statistics.median(timed(vector) for _ in range(MIN_OPERATIONS))
        agreed = float(summed(tf.constant(warm_up))) / len(addresses)
        operations = max(MIN_OPERATIONS, int(float(sys.argv[2]) / agreed))
        rows.append({"median_us": 1e6 * statistics.median(timed(vector) for _ in range(operations))})
    if rank == 0:
        print(json.dumps({"rows": rows}), flush=True)
    finished.wait()


with contextlib.ExitStack() as stack:
    ports = [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(2)]
context = multiprocessing.get_context("fork")
finished = context.Barrier(len(ports), timeout=60)
workers = [f"127.0.0.1:{port}" for port in ports]
ranks = [context.Process(target=run_rank, args=(rank, workers), daemon=True) for rank in range(len(ports))]
for process in ranks:
    process.start()
ranks[0].join()
sys.exit(ranks[0].exitcode)

"""gloo's side of cluster-allreduce on one machine. The argument is a rankSpec: see ../allreduce.go. It takes turns until it is killed."""
import datetime
import itertools
import json
import pathlib
import sys
import time

import torch
from torch import distributed as dist


def seconds_of(elements: int, ops: int) -> float:
    """Measures a turn, from one barrier to the next."""
    vector = torch.zeros(elements)  # gloo's time does not depend on the values, and repeated sums of zeros don't overflow
    dist.barrier()
    began = time.perf_counter()
    for _ in range(ops):
        dist.all_reduce(vector)
    dist.barrier()
    return time.perf_counter() - began


def main() -> None:
    spec = json.loads(sys.argv[1])
    directory, addresses = pathlib.Path(spec["Dir"]), spec["Addresses"]
    dist.init_process_group("gloo", f"tcp://{addresses[0]}", datetime.timedelta(hours=1), len(addresses), spec["Rank"])
    for n in itertools.count(1):
        request = directory / f"turn-{n}.json"
        while not request.exists():
            time.sleep(0.1)
        turn = json.loads(request.read_text())
        seconds = seconds_of(turn["Elements"], turn["Ops"])
        if spec["Rank"] == 0:
            (directory / "result.new").write_text(json.dumps({"Seconds": seconds}))
            (directory / "result.new").rename(directory / f"result-{n}.json")


if __name__ == "__main__":
    main()

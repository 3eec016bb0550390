"""Times trainer.train() in examples/transformers/lora.py, on short chats of uneven lengths.

    python trainer.py NL2BASH [options of lora.py]

NL2BASH is a directory with train.csv, whose columns are query and document. Its first 900 rows become the chats. With
--eager, Transformers trains by itself. The last line of the output has the times and the losses. The processor time is
that of Python during train(), and all that its child processes have used.
"""
import csv
import itertools
import json
import os
import pathlib
import resource
import runpy
import sys
import tempfile
import time
from typing import Any

import transformers

EXAMPLE = pathlib.Path(__file__).parents[2] / "examples" / "transformers" / "lora.py"
CHATS = 900


def write_chats(nl2bash: pathlib.Path, path: pathlib.Path) -> None:
    with (nl2bash / "train.csv").open(newline="", encoding="utf-8") as file:
        rows = list(itertools.islice(csv.DictReader(file), CHATS))
    columns = {"user": "query", "assistant": "document"}
    chats = ([{"role": role, "content": row[column]} for role, column in columns.items()] for row in rows)
    path.write_text("".join(json.dumps({"messages": chat}) + "\n" for chat in chats), encoding="utf-8")


def main() -> None:
    nl2bash, *options = sys.argv[1:]
    train, figures = transformers.Trainer.train, dict[str, Any]()

    def timed(trainer: Any) -> None:
        wall, processor = time.monotonic(), time.process_time()
        train(trainer)
        figures.update(seconds=time.monotonic() - wall, python_cpu_seconds=time.process_time() - processor)
        figures["load"] = os.getloadavg()
        for name in "loss", "eval_loss":
            figures[name] = [logs[name] for logs in trainer.state.log_history if name in logs]

    transformers.Trainer.train = timed
    with tempfile.TemporaryDirectory() as directory:
        write_chats(pathlib.Path(nl2bash), chats := pathlib.Path(directory, "chats.jsonl"))
        sys.argv = [str(EXAMPLE), f"--chats={chats}", f"--output={directory}", *options]
        runpy.run_path(str(EXAMPLE), run_name="__main__")
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    print(json.dumps({"children_cpu_seconds": children.ru_utime + children.ru_stime} | figures))


if __name__ == "__main__":
    main()

"""Times greedy answers to a file of prompts: dlnode predict, transformers' batched generate, and llama.cpp with parallel sequences.

    pip install torch transformers
    python generation.py DLNODE MODEL PROMPTS [--llama-server PROGRAM] [--old DLNODE]

MODEL is the directory of a chat model, such as an export. PROMPTS has a list of messages in each line, the last of which is the expected
answer, or is a CSV file with a prompt and an answer in its first two columns. The programs take turns, and the table has the median times.

dlnode's time includes starting the process, loading the model and tokenizing. The other times include only generation. Transformers
computes in float32, on batches of prompts of similar length. Build llama.cpp for the processor and without BLAS. The older dlnode
answers a few prompts one by one, and its time is scaled to all of them.
"""
import argparse
import contextlib
import csv
import functools
import http.client
import json
import os
import pathlib
import shlex
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any

import torch
from transformers import AutoModelForCausalLM, AutoTokenizer

Chat = list[dict[str, str]]
Result = tuple[float, list[str]]  # seconds, and the answers to the first prompts or to all


def read_chats(path: pathlib.Path) -> list[Chat]:
    with path.open(newline="", encoding="utf-8") as f:
        if path.suffix == ".csv":
            return [[{"role": "user", "content": row[0]}, {"role": "assistant", "content": row[1]}] for row in list(csv.reader(f))[1:]]
        return [json.loads(line)["messages"] for line in f]


def ask(port: int, route: str, body: Any = None) -> Any:
    """Returns the JSON answer of the local server."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as connection:
        connection.request("POST" if body else "GET", route, body and json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        if response.status != http.client.OK:
            raise ConnectionError(response.read().decode())
        return json.load(response)


@contextlib.contextmanager
def serving(command: list[object], log: pathlib.Path) -> Iterator[int]:
    """Runs llama-server, and yields its port when it has loaded the model."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    with log.open("w") as out, subprocess.Popen([*map(str, command), "--host", "127.0.0.1", "--port", str(port)], stdout=out, stderr=out) as server:
        try:
            while server.poll() is None:
                with contextlib.suppress(ConnectionError):
                    ask(port, "/health")
                    break
                time.sleep(0.2)
            else:
                raise SystemExit(log.read_text())
            yield port
        finally:
            server.kill()


class Bench:
    def __init__(self, args: argparse.Namespace, work: pathlib.Path) -> None:
        self.args, self.work = args, work
        chats = read_chats(args.prompts)[: args.count]
        self.prompts = [chat[:-1] for chat in chats]
        self.expected = [chat[-1]["content"] for chat in chats]
        self.tokenizer = AutoTokenizer.from_pretrained(args.model, padding_side="left")
        self.tokenizer.pad_token = self.tokenizer.pad_token or self.tokenizer.eos_token
        self.ids = [self.tokenizer.apply_chat_template(p, add_generation_prompt=True, return_dict=False) for p in self.prompts]

    def run(self, *command: object) -> Result:
        """Returns the time of a dlnode command, and its lines of output."""
        start = time.perf_counter()
        done = subprocess.run(list(map(str, command)), capture_output=True, text=True, env={**os.environ, "GOMAXPROCS": str(self.args.threads)})
        if done.returncode:
            raise SystemExit(done.stderr)
        return time.perf_counter() - start, done.stdout.split("\n")[:-1]

    def dlnode(self) -> Result:
        file = self.work / "prompts.jsonl"
        file.write_text("".join(json.dumps({"messages": p}) + "\n" for p in self.prompts))
        seconds, lines = self.run(self.args.dlnode, "predict", self.args.model, file, "--json", "--max-tokens", self.args.max_tokens)
        return seconds, [json.loads(line)["text"] for line in lines]

    def old(self) -> Result:
        generate = [self.args.old, "generate", self.args.model, "--format", "json", "--temperature", 0]
        loading, _ = self.run(*generate, "--prompt", "a", "--max-tokens", 1)
        times, answers = [], []
        for prompt in self.prompts[: self.args.old_count]:
            flags = [{"system": "--system=", "user": "--chat="}[m["role"]] + m["content"] for m in prompt]
            seconds, lines = self.run(*generate, *flags, "--max-tokens", self.args.max_tokens)
            times.append(seconds - loading)
            answers.append(json.loads(lines[0])["text"])
        return statistics.mean(times) * len(self.prompts), answers

    def transformers(self, size: int) -> Result:
        model = AutoModelForCausalLM.from_pretrained(self.args.model, dtype=torch.float32)
        order = sorted(range(len(self.ids)), key=lambda i: len(self.ids[i]))
        answers: dict[int, str] = {}
        start = time.perf_counter()
        for at in range(0, len(order), size):
            some = order[at : at + size]
            batch = self.tokenizer.pad({"input_ids": [self.ids[i] for i in some]}, return_tensors="pt")
            out = model.generate(
                **batch, max_new_tokens=self.args.max_tokens, do_sample=False, repetition_penalty=1.0, pad_token_id=self.tokenizer.pad_token_id
            )
            answers.update(zip(some, self.tokenizer.batch_decode(out[:, batch["input_ids"].shape[1] :], skip_special_tokens=True)))
        return time.perf_counter() - start, [answers[i] for i in sorted(answers)]

    def llama(self, dtype: str, slots: int) -> Result:
        file = self.work / f"{dtype}.gguf"
        if not file.exists():
            self.run(self.args.dlnode, "export", self.args.model, file, "--dtype", dtype)
        context = slots * (max(map(len, self.ids)) + self.args.max_tokens + 1)
        command = [self.args.llama_server, "-m", file, "-t", self.args.threads, "-np", slots, "-c", context, *shlex.split(self.args.llama_flags)]
        with serving(command, self.work / "server.log") as port:
            start = time.perf_counter()
            answers = ask(port, "/completion", {"prompt": self.ids, "n_predict": self.args.max_tokens, "samplers": ["top_k"], "top_k": 1})
            return time.perf_counter() - start, [a["content"] for a in sorted(answers, key=lambda a: a["index"])]

    def programs(self) -> dict[str, Callable[[], Result]]:
        programs: dict[str, Callable[[], Result]] = {"dlnode": self.dlnode}
        for size in self.args.batch:
            programs[f"transformers, batches of {size}"] = functools.partial(self.transformers, size)
        for slots in self.args.parallel if self.args.llama_server else []:
            for dtype in self.args.dtypes:
                programs[f"llama.cpp {dtype}, {slots} sequences"] = functools.partial(self.llama, dtype, slots)
        if self.args.old:
            programs["older dlnode, scaled"] = self.old
        return programs


def agreement(answers: list[str], others: list[str]) -> str:
    return f"{sum(a.strip() == b.strip() for a, b in zip(answers, others))} of {len(answers)}"


def parse_args() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode")
    parser.add_argument("model", type=os.path.abspath)
    parser.add_argument("prompts", type=pathlib.Path)
    parser.add_argument("--count", type=int, default=200, help="number of prompts, at least 2")
    parser.add_argument("--max-tokens", type=int, default=64)
    parser.add_argument("--threads", type=int, default=len(os.sched_getaffinity(0)))
    parser.add_argument("--turns", type=int, default=3)
    parser.add_argument("--batch", type=int, nargs="*", default=[32], help="batch sizes of transformers")
    parser.add_argument("--llama-server", help="the program of llama.cpp")
    parser.add_argument("--llama-flags", default="", help="its other flags")
    parser.add_argument("--parallel", type=int, nargs="+", default=[32], help="its numbers of parallel sequences")
    parser.add_argument("--dtypes", nargs="+", default=["f16", "q8_0"], help="its weights, as for dlnode export")
    parser.add_argument("--old", help="an older dlnode")
    parser.add_argument("--old-count", type=int, default=5, help="its number of prompts")
    return parser.parse_args()


def main() -> None:
    args = parse_args()
    torch.set_num_threads(args.threads)
    times: dict[str, list[float]] = {}
    answers: dict[str, list[str]] = {}
    with tempfile.TemporaryDirectory() as work:
        bench = Bench(args, pathlib.Path(work))
        for name, program in list(bench.programs().items()) * args.turns:
            seconds, answers[name] = program()
            times.setdefault(name, []).append(seconds)
            print(f"{name}: {seconds:.1f} s", flush=True)
    medians = {name: statistics.median(each) for name, each in times.items()}
    print("\n| | seconds | ratio to dlnode | exact matches | same as dlnode |\n|---|--:|--:|--:|--:|")
    for name, seconds in medians.items():
        right, same = agreement(answers[name], bench.expected), agreement(answers[name], answers["dlnode"])
        print(f"| {name} | {seconds:.1f} | {seconds / medians['dlnode']:.2f} | {right} | {same} |")


if __name__ == "__main__":
    main()

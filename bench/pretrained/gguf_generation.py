"""Times greedy generation from a GGUF file in dlnode and Ollama, with the same threads: one sequence, 16 at once, and a long prompt.

    python gguf_generation.py DLNODE FILE.gguf [--ollama PROGRAM] [--old DLNODE]

The programs take turns, and the table has medians in tokens per second, without loading. One sequence is timed from its first token to its
last. The other rows are the difference between a long and a short request. The answers must be longer than --tokens. Ollama listens on a
free loopback port, and keeps its models in a temporary directory.
"""
import argparse
import contextlib
import functools
import json
import os
import pathlib
import socket
import statistics
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

TOPICS = "bees rivers chess bread Mars jazz glass wolves trains salt clocks volcanoes paper tea bridges whales".split()
PROMPTS = [f"Write a long essay about {topic}." for topic in TOPICS]
FILLER = " word"  # one token
PROMPT_TOKENS = 256

Measure = Callable[[], float]  # returns tokens per second


def seconds(do: Callable[[], object]) -> float:
    start = time.perf_counter()
    do()
    return time.perf_counter() - start


class Dlnode:
    def __init__(self, program: str, args: argparse.Namespace) -> None:
        self.program, self.args, self.answer = program, args, b""
        self.environment = {**os.environ, "GOMAXPROCS": str(args.threads)}

    def one(self) -> float:
        command = [self.program, "generate", self.args.file, "--chat", PROMPTS[0], "--temperature", "0", "--max-tokens", str(self.args.tokens)]
        times, self.answer = [], b""
        with subprocess.Popen(command, stdout=subprocess.PIPE, env=self.environment) as process:
            assert process.stdout is not None
            while text := os.read(process.stdout.fileno(), 4096):
                self.answer += text
                times.append(time.perf_counter())
        if process.returncode:
            raise SystemExit(f"{self.program} generate failed")
        return float(self.args.tokens - 1) / (times[-1] - times[0])

    def predict(self, prompts: list[str], tokens: int) -> float:
        command = [self.program, "predict", self.args.file, "-", "--as", "lines", "--max-tokens", str(tokens)]
        return seconds(lambda: subprocess.run(command, input="\n".join(prompts).encode(), stdout=subprocess.DEVNULL, env=self.environment, check=True))

    def many(self) -> float:
        return len(PROMPTS) * float(self.args.tokens - 1) / (self.predict(PROMPTS, self.args.tokens) - self.predict(PROMPTS, 1))

    def prompt(self) -> float:
        return PROMPT_TOKENS / (self.predict([PROMPTS[0] + FILLER * PROMPT_TOKENS], 1) - self.predict(PROMPTS[:1], 1))


class Ollama:
    def __init__(self, address: str, args: argparse.Namespace) -> None:
        self.address, self.args, self.long_prompts = address, args, 0

    def ask(self, prompt: str, tokens: int) -> Any:
        options = {"temperature": 0, "repeat_penalty": 1, "num_predict": tokens, "num_thread": self.args.threads, "num_ctx": 512}
        body = {"model": "timed", "prompt": prompt, "stream": False, "keep_alive": -1, "options": options}
        with urllib.request.urlopen(f"http://{self.address}/api/generate", json.dumps(body).encode()) as response:
            answer = json.load(response)
        if answer["eval_count"] < tokens:
            raise SystemExit(f"the answer to {prompt!r} has only {answer['eval_count']} tokens")
        return answer

    def one(self) -> float:
        answer = self.ask(PROMPTS[0], self.args.tokens)
        return float(answer["eval_count"] / answer["eval_duration"] * 1e9)

    def many(self) -> float:
        def ask_all(tokens: int) -> float:
            with ThreadPoolExecutor(len(PROMPTS)) as pool:
                return seconds(lambda: list(pool.map(functools.partial(self.ask, tokens=tokens), PROMPTS)))

        ask_all(1)  # so that both timed requests find the prompts in the cache
        return len(PROMPTS) * float(self.args.tokens - 1) / (ask_all(self.args.tokens) - ask_all(1))

    def prompt(self) -> float:
        self.long_prompts += 1  # the cache must not have the prompt
        self.ask(PROMPTS[0], 1)
        return PROMPT_TOKENS / seconds(lambda: self.ask(str(self.long_prompts) + FILLER * (PROMPT_TOKENS - 6), 1))


@contextlib.contextmanager
def serving(args: argparse.Namespace) -> Iterator[Ollama]:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        address = f"127.0.0.1:{probe.getsockname()[1]}"
    with tempfile.TemporaryDirectory() as home, pathlib.Path(home, "log").open("w+") as log:
        settings = {"OLLAMA_HOST": address, "OLLAMA_MODELS": home, "HOME": home, "OLLAMA_NO_CLOUD": "1", "OLLAMA_NUM_PARALLEL": str(len(PROMPTS))}
        environment = {**os.environ, **settings}
        with subprocess.Popen([args.ollama, "serve"], env=environment, stdout=log, stderr=log) as server:
            try:
                while subprocess.run([args.ollama, "list"], env=environment, capture_output=True).returncode:
                    if server.poll() is not None:
                        raise SystemExit(pathlib.Path(log.name).read_text())
                    time.sleep(0.2)
                modelfile = pathlib.Path(home, "Modelfile")
                modelfile.write_text(f"FROM {args.file}\n")
                subprocess.run([args.ollama, "create", "timed", "-f", modelfile], env=environment, capture_output=True, check=True)
                ollama = Ollama(address, args)
                ollama.ask(PROMPTS[0], 1)  # loads the model
                yield ollama
            finally:
                server.terminate()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode")
    parser.add_argument("file", type=os.path.abspath)
    parser.add_argument("--ollama", help="the program of Ollama")
    parser.add_argument("--old", help="an older dlnode, which generates one sequence once")
    parser.add_argument("--rows", nargs="+", choices=("one", "many", "prompt"), default=["one", "many", "prompt"])
    parser.add_argument("--tokens", type=int, default=32, help="of each answer")
    parser.add_argument("--threads", type=int, default=len(os.sched_getaffinity(0)))
    parser.add_argument("--turns", type=int, default=3)
    args = parser.parse_args()

    dlnode = Dlnode(args.dlnode, args)
    speeds: dict[tuple[str, str], list[float]] = {}

    def measure(row: str, name: str, run: Measure) -> None:
        speeds.setdefault((row, name), []).append(run())
        print(f"{row}, {name}: {speeds[row, name][-1]:.2f}", flush=True)

    with contextlib.ExitStack() as stack:
        programs: dict[str, Dlnode | Ollama] = {"dlnode": dlnode}
        if args.ollama:
            programs["Ollama"] = stack.enter_context(serving(args))
        for row in args.rows * args.turns:
            for name, program in programs.items():
                measure(row, name, getattr(program, row))
    if args.old and "one" in args.rows:
        old = Dlnode(args.old, args)
        measure("one", "older dlnode", old.one)
        print("the older dlnode gives", "the same answer" if old.answer == dlnode.answer else "ANOTHER ANSWER")
    print("\n| row | program | tokens per second | dlnode's speedup |\n|---|---|--:|--:|")
    for (row, name), each in sorted(speeds.items(), key=lambda item: args.rows.index(item[0][0])):
        ratio = statistics.median(ours / theirs for ours, theirs in zip(speeds[row, "dlnode"], each))
        print(f"| {row} | {name} | {statistics.median(each):.2f} | {ratio:.2f} |")


if __name__ == "__main__":
    main()

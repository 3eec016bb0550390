"""Times the phases of dlnode train on short chats, from the start of the command to its closing scores.

    python whole_command.py DLNODE BASE.gguf NL2BASH [--limit GB] [--keep DIR]

NL2BASH is a directory with train.csv and test.csv, whose columns are query and document. The shortest pairs become the chats, which are
trained for one epoch with the defaults of DLNODE. The command gets an empty cache, as on a first run. Its output is printed to standard
error with the seconds since its start. The phases come from the run's journal. --limit needs Linux and root.
"""
import argparse
import csv
import dataclasses
import datetime
import json
import os
import pathlib
import random
import re
import subprocess
import sys
import tempfile
import time
from typing import Any

from cgroups import limited

Record = dict[str, Any]  # a line of a journal


@dataclasses.dataclass
class Command:
    """A command that has ended."""

    began: float  # Unix time
    ended: float
    output: str
    peak_bytes: int  # of resident memory


def write_chats(nl2bash: pathlib.Path, count: int, system: str, path: pathlib.Path) -> None:
    pairs = []
    for name in ("train.csv", "test.csv"):
        with (nl2bash / name).open(newline="", encoding="utf-8") as file:
            pairs += [(row["query"], row["document"]) for row in csv.DictReader(file)]
    shortest = sorted(pairs, key=lambda pair: (len(pair[0]) + len(pair[1]), pair))[:count]
    random.Random(1).shuffle(shortest)
    first = [{"role": "system", "content": system}] if system else []
    chats = [{"messages": [*first, {"role": "user", "content": query}, {"role": "assistant", "content": answer}]} for query, answer in shortest]
    path.write_text("".join(json.dumps(chat) + "\n" for chat in chats), encoding="utf-8")


def run(words: list[str], directory: pathlib.Path) -> Command:
    """Runs a command in a directory, and exits if the command fails."""
    env = os.environ | {"XDG_CACHE_HOME": str(directory / "cache")}
    began, output = time.time(), ""
    with subprocess.Popen(words, cwd=directory, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        for line in process.stdout or []:
            print(f"{time.time() - began:7.1f} {line}", end="", file=sys.stderr, flush=True)
            output += line
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode != 0:
        raise SystemExit(f"dlnode ended with the code {process.returncode}; -9 means that it was killed, probably for memory")
    return Command(began, time.time(), output, 1024 * usage.ru_maxrss)


def time_of(record: Record) -> float:
    """Returns the Unix time of a record. Its fraction may have more digits than datetime reads."""
    whole, fraction, zone = find(r"([^.]{19})(\.\d+)?(.+)", record["time"]).groups("0")
    return datetime.datetime.strptime(whole + zone, "%Y-%m-%dT%H:%M:%S%z").timestamp() + float(fraction)


def find(pattern: str, text: str) -> re.Match[str]:
    if match := re.search(pattern, text):
        return match
    raise SystemExit(f"dlnode has written nothing that matches {pattern}")


def phases(command: Command, journal: list[Record]) -> dict[str, float]:
    """Returns the seconds of each phase. They add up to the time of the command."""
    last = {record["kind"] if record["t"] == "step" else record["t"]: time_of(record) for record in journal}
    ends = {
        "start": last["start"],
        "validation of the base": last["base"],
        "steps": last["update"],
        "validation": last["evaluate"],
        "last checkpoint, SHA-256 and example answers": last["end"],
        "scoring": command.ended,
    }
    return {name: end - begin for (name, end), begin in zip(ends.items(), [command.began, *ends.values()])}


def print_tables(command: Command, run_dir: pathlib.Path) -> None:
    journal = [json.loads(line) for line in (run_dir / "journal.jsonl").read_text(encoding="utf-8").splitlines()]
    seconds = phases(command, journal)
    print("| phase | seconds |\n|---|--:|")
    for name, took in (seconds | {"total": command.ended - command.began}).items():
        print(f"| {name} | {took:.1f} |")

    updates = [record for record in journal if record["t"] == "step" and record["kind"] == "update"]
    chats, tokens = map(int, find(r"chats: (\d+), with (\d+) tokens", command.output).groups())
    trained_tokens = sum(record["samples"] for record in updates) * tokens / chats
    card = json.loads((run_dir / "scores.json").read_text(encoding="utf-8"))
    print("\n| | |\n|---|--:|")
    print(f"| steps | {len(updates)} |")
    print(f"| tokens in a chat, on average | {tokens / chats:.1f} |")
    print(f"| training tokens per second | {trained_tokens / seconds['steps']:.1f} |")
    print(f"| peak resident memory | {command.peak_bytes / 1e9:.2f} GB |")
    print(f"| held-out chats with all scores | {min(score['records'] for score in card['scores'])} of {card['of']} |")
    print(f"| model SHA-256 | {card['model_sha256']} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode", type=os.path.abspath)
    parser.add_argument("base", type=os.path.abspath)
    parser.add_argument("nl2bash", type=pathlib.Path)
    parser.add_argument("--limit", type=float, help="the memory of the command, in GB")
    parser.add_argument("--chats", type=int, default=220, help="the number of chats")
    parser.add_argument("--system", default="Answer with a Bash command.", help="the system prompt; if it is empty, the template may add its own")
    parser.add_argument("--keep", type=pathlib.Path, help="a new directory for the chats and the run")
    args = parser.parse_args()

    # A temporary directory may be in memory, where the run's copy of the base would count toward the limit.
    with tempfile.TemporaryDirectory(dir=".") as temporary, limited(args.limit) as prefix:
        if args.keep:
            args.keep.mkdir(parents=True)
        directory = pathlib.Path(args.keep or temporary).resolve()
        write_chats(args.nl2bash, args.chats, args.system, directory / "chats.jsonl")
        command = run([*prefix, args.dlnode, "train", "chats.jsonl", "--from", args.base, "--epochs", "1"], directory)
        print_tables(command, directory / "runs" / "chats")


if __name__ == "__main__":
    main()

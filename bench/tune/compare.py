"""Compares the samplers of `dlnode tune` with those of Optuna, on functions and on a table of trained networks.

    python compare.py data      # writes digits.npz, which go run ./tune -train digits.yaml needs; its table is there already
    python compare.py run --program SUGGEST --out runs.jsonl      # may be interrupted, and the same command resumes it
    python compare.py report runs.jsonl

SUGGEST is the program of this directory (go build -o SUGGEST ./tune). A run is one study: a problem, a sampler, a seed. Its
line in the file has the score of every trial, so that one study of 100 trials serves all budgets.

Needs optuna, coco-experiment, scipy, scikit-learn for data and torch for Optuna's GP.
"""

import argparse
import concurrent.futures
import json
import os
import pathlib
import sys

os.environ.setdefault("OMP_NUM_THREADS", "1")  # one study uses one CPU

import numpy as np

import problems
import report
import samplers

BUDGETS = (25, 50, 100)


def studies(args):
    """Yields what is to be run, seed by seed, so that an interrupted comparison is a smaller one."""
    for seed in range(1, args.seeds + 1):
        for problem in problems.named(args.problems):
            for sampler in args.samplers.split(","):
                yield {"problem": problem, "sampler": sampler, "seed": seed, "trials": args.trials}


def identity(study):
    return study["problem"], study["sampler"], study["seed"], study["trials"]


def one(study, args):
    problem = problems.load(study["problem"], study["seed"], args.table)
    scores, seconds = samplers.run(study["sampler"], problem, study["trials"], study["seed"], args.program)
    return study | {"best": problem.best, "typical": problem.typical, "scores": scores, "seconds": seconds}


def run(args):
    done = set()
    out = pathlib.Path(args.out)
    if out.exists():
        text = out.read_text()
        whole = text[: text.rfind("\n") + 1]  # the last line may have been cut short
        out.write_text(whole)
        done = {identity(json.loads(line)) for line in whole.splitlines()}
    todo = [s for s in studies(args) if identity(s) not in done]
    print(f"{len(done)} studies are done, {len(todo)} to run", file=sys.stderr)
    with concurrent.futures.ProcessPoolExecutor(args.processes) as pool, out.open("a") as file:
        for number, finished in enumerate(pool.map(one, todo, [args] * len(todo), chunksize=1), 1):
            print(json.dumps(finished), file=file, flush=True)
            if number % 500 == 0:
                print(f"{number} of {len(todo)}", file=sys.stderr)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    commands = parser.add_subparsers(dest="command", required=True)
    p = commands.add_parser("run", help="run what is missing")
    p.add_argument("--program", required=True, help="the program of this directory")
    p.add_argument("--out", required=True, help="file that gets a line for each study")
    p.add_argument("--table", default=str(pathlib.Path(__file__).with_name("digits.json.gz")), help="the table of trained networks")
    p.add_argument("--problems", default="bbob2,bbob5,table", help="groups or names of problems")
    p.add_argument("--samplers", default="dlnode,optuna-random,optuna-qmc,optuna-tpe", help="see samplers.py")
    p.add_argument("--seeds", type=int, default=20)
    p.add_argument("--trials", type=int, default=100, help="of each study")
    p.add_argument("--processes", type=int, default=os.cpu_count())
    commands.add_parser("data", help="write the samples for the table of trained networks")
    p = commands.add_parser("report", help="print the tables")
    p.add_argument("runs", nargs="+")
    p.add_argument("--samplers", help="only these")
    p.add_argument("--against", default="dlnode", help="the sampler that the others are tested against")
    args = parser.parse_args()
    if args.command == "data":
        from sklearn.datasets import load_digits

        digits = load_digits()
        np.savez(pathlib.Path(__file__).with_name("digits.npz"), x=digits.data.astype("f4"), y=digits.target.astype("i8"))
    elif args.command == "run":
        run(args)
    else:
        report.write(args.runs, args.samplers, args.against, BUDGETS)


if __name__ == "__main__":
    main()

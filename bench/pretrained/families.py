"""Compares each model family with its own library: a published model as it is, and again after fine-tuning and export.

    pip install torch transformers sentence-transformers timm peft
    python families.py DLNODE [--only TEXT | --random DIRECTORY] [--threads 1]

Each file families_*.py has a dictionary CHECKS that maps the name of a model to a function of a Bench and that name. A difference is the
largest absolute difference of any output, divided by the largest output of the library. The exit code is 1 if one is too large.
"""
import argparse
import importlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import traceback

import numpy as np
import peft
import torch
import transformers


class Bench:
    """Runs dlnode in a temporary working directory, and prints the results for one model."""

    def __init__(self, program, threads, name):
        self.program, self.threads, self.name, self.failed = program, threads, name, False

    def dlnode(self, *args):
        """Returns the standard output of a command."""
        env = os.environ | {"GOMAXPROCS": str(self.threads), "DLNODE_DATA": os.path.abspath("cache")}
        done = subprocess.run([self.program, *map(str, args)], capture_output=True, text=True, env=env)
        if done.returncode != 0:
            raise RuntimeError(f"dlnode {' '.join(map(str, args))}:\n{done.stderr}")
        return done.stdout

    def predict(self, model, *args):
        """Returns the outputs of a model or a run, one row per sample."""
        return np.array([json.loads(line)["output"] for line in self.dlnode("predict", "--json", model, *args).splitlines()])

    def train(self, job):
        """Trains a job, given as a dictionary, and returns the run's directory."""
        pathlib.Path("job.yaml").write_text(json.dumps(job | {"checkpoint": {"every_steps": 0}}))
        self.dlnode("run", "--name", "a", "--threads", self.threads, "--dir", "run", "job.yaml")
        return "run"

    def export(self, run):
        """Exports a run, and returns the directory."""
        self.dlnode("export", run, "tuned/")
        return "tuned"

    def load(self, auto, folder):
        """Loads a directory with a class of transformers, and checks that no tensor is missing or unexpected."""
        model, info = auto.from_pretrained(folder, output_loading_info=True, dtype=torch.float32)
        wrong = {kind: names for kind, names in info.items() if names}
        self.report("tensors", wrong or "none missing or unexpected", not wrong)
        return model.eval()

    def adapt(self, base, run):
        """Exports the adapter of a run, applies it to a model with PEFT, and checks that no tensor is missing or unexpected."""
        self.dlnode("export", run, "adapter", "--adapter")
        model = peft.PeftModel.from_pretrained(base, "adapter")
        loaded = model.load_adapter("adapter", "default")
        wrong = loaded.missing_keys + loaded.unexpected_keys
        self.report("adapter's tensors", wrong or "none missing or unexpected", not wrong)
        return model.eval()

    def compare(self, what, ours, theirs, limit=1e-4):
        """Reports the difference of two arrays of outputs."""
        ours, theirs = np.asarray(ours), np.asarray(theirs)
        difference = np.abs(ours - theirs).max() / np.abs(theirs).max()
        self.report(what, f"{difference:.1e} (limit {limit:.0e})", ours.shape == theirs.shape and difference <= limit)

    def report(self, what, result, ok=True):
        self.failed |= not ok
        print(f"{self.name:62} {what:24} {result}{'' if ok else '  FAILED'}", flush=True)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("dlnode")
    parser.add_argument("--only", nargs="*", default=[""], help="check the models whose names contain one of these texts")
    parser.add_argument("--random", type=os.path.abspath, help="check only the language model in this directory, which has no weights")
    parser.add_argument("--threads", type=int, default=1)
    args = parser.parse_args()
    torch.set_num_threads(args.threads)
    torch.set_grad_enabled(False)
    transformers.logging.set_verbosity_error()
    transformers.logging.disable_progress_bar()
    program, failed = os.path.abspath(args.dlnode), False
    here, checks = pathlib.Path(__file__).resolve().parent, {}
    for file in sorted(here.glob("families_*.py")):
        checks |= importlib.import_module(file.stem).CHECKS
    if args.random:
        checks = {args.random: importlib.import_module("families_language").unweighted}
    for name, check in checks.items():
        if any(text in name for text in args.only):
            with tempfile.TemporaryDirectory() as work:
                os.chdir(work)
                bench = Bench(program, args.threads, name)
                try:
                    check(bench, name)
                except Exception:  # the other models are still checked
                    bench.report("error", traceback.format_exc(), False)
                failed |= bench.failed
                os.chdir(here)
    sys.exit(failed)


if __name__ == "__main__":
    main()

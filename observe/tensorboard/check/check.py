"""Checks event files with TensorBoard's own readers: python check.py DLNODE

Three nodes train. One after another is killed, then all at once; a second launch resumes with one more node. After that, each
node's directory must have every scalar of the run exactly once, with the value that the journals have, and every histogram and image
of the run exactly once, the same on all nodes.
"""

import hashlib
import json
import os
import signal
import struct
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tensorboard.backend.event_processing import event_accumulator, event_file_loader

EPOCHS = 60
JOB = f"""
name: scalars
data: {{synthetic: {{samples: 4000, test_samples: 10, features: 64, classes: 4}}}}
model: [{{dense: {{units: 1024, activation: relu}}}}, {{dense: {{units: 4, activation: softmax}}}}]
loss: sparse_categorical_crossentropy
metrics: [accuracy, confusion_matrix]
batch: {{global: 32, microbatch: 8}}
epochs: {EPOCHS}
validation: {{split: 0.1}}
checkpoint: {{every_steps: 200}}
"""
DEADLINE = time.monotonic() + 300


def await_(what, condition):
    while not (result := condition()):
        if time.monotonic() > DEADLINE:
            sys.exit(f"timeout while waiting for {what}")
        time.sleep(0.02)
    return result


def records(journal):
    """The lines of a journal, without the last one of a killed process."""
    for line in journal.read_bytes().splitlines():
        try:
            yield json.loads(line)
        except ValueError:
            pass


def last_step(run, node):
    journal = run / node / "journal.jsonl"
    if not journal.exists():
        return 0
    tail = journal.read_bytes()[-5000:].splitlines()[1:]
    steps = [int(part.split(b",")[0]) for line in tail if b'"t":"step"' in line for part in line.split(b'"step":')[1:2]]
    return max(steps, default=0)


def launch(dlnode, run, job, nodes):
    command = [dlnode, "launch", "-n", str(nodes), "--no-standby", "--threads", "1", "--max-restarts", "9", "--tensorboard", "--dir", run, job]
    return subprocess.Popen(command, stdout=subprocess.DEVNULL)


def pid_of(run, node):
    """The process id of a running node, None while there is none."""
    try:
        return {n["node"]: n["pid"] for n in json.loads((run / "nodes.json").read_text())["nodes"]}.get(node)
    except (OSError, ValueError):
        return None


def kill_and_await(running, run, node, after):
    """Kills a node once it has made a step, and waits until it takes part again."""

    def during(condition):
        if running.poll() is not None:
            sys.exit(f"the launch ended before {node} was killed after step {after} and came back: it needs more epochs")
        return condition()

    await_(f"step {after} of {node}", lambda: during(lambda: last_step(run, node) >= after))
    pid = await_(f"process of {node}", lambda: during(lambda: pid_of(run, node)))
    os.kill(pid, signal.SIGKILL)
    await_(f"return of {node}", lambda: during(lambda: pid_of(run, node) not in (None, pid)))


def train(dlnode, run, job):
    first = launch(dlnode, run, job, 3)
    for node, after in ("node-1", 200), ("node-2", 500), ("node-1", 800):
        kill_and_await(first, run, node, after)
    await_("step 1100", lambda: last_step(run, "node-3") >= 1100)
    pids = [await_(node, lambda: pid_of(run, node)) for node in ("node-1", "node-2", "node-3")]
    first.kill()
    for pid in pids:
        os.kill(pid, signal.SIGKILL)
    first.wait()
    if code := launch(dlnode, run, job, 4).wait():
        sys.exit(f"the second launch ended with code {code}")


def float32(x):
    return struct.unpack("f", struct.pack("f", x))[0]


def scalars_of_journals(run):
    """All scalars, by directory and tag."""
    want = {("train", "batch_loss"): {}}
    for journal in run.glob("node-*/journal.jsonl"):
        for r in records(journal):
            if r["t"] == "step" and r["kind"] == "update" and "loss" in r:
                want["train", "batch_loss"][r["step"]] = float32(r["loss"])
            if r["t"] == "epoch":
                for v in r["values"] + [{"name": "learning_rate", "value": r["learning_rate"]}]:
                    name = v["name"].removeprefix("val_")
                    directory = "train" if name == v["name"] else "validation"
                    want.setdefault((directory, "epoch_" + name), {})[r["epoch"]] = float32(v["value"])
                    if directory == "validation":
                        want.setdefault((directory, f"evaluation_{name}_vs_iterations"), {})[r["step"]] = float32(v["value"])
    return want


def accumulated(directory):
    """What TensorBoard shows, as pairs of step and value by tag."""
    a = event_accumulator.EventAccumulator(str(directory), size_guidance=event_accumulator.STORE_EVERYTHING_SIZE_GUIDANCE)
    a.Reload()
    return {tag: [(e.step, e.value) for e in a.Scalars(tag)] for tag in a.Tags()["scalars"]}


def raw(directory):
    """What the files have, without TensorBoard's rules about restarts."""
    found = {}
    for path in sorted(directory.glob("*tfevents*")):
        for event in event_file_loader.LegacyEventFileLoader(str(path)).Load():
            for v in event.summary.value:
                if v.WhichOneof("value") == "simple_value":
                    found.setdefault(v.tag, []).append((event.step, v.simple_value))
    return found


def summaries(directory):
    """The histograms and images in the files: a checksum of each by run, tag and epoch, and their number."""
    found, number = {}, 0
    for d in ("train", "validation"):
        for path in sorted((directory / d).glob("*tfevents*")):
            for event in event_file_loader.LegacyEventFileLoader(str(path)).Load():
                for v in event.summary.value:
                    if v.WhichOneof("value") in ("histo", "image"):
                        number += 1
                        found[d, v.tag, event.step] = hashlib.sha256(v.SerializeToString()).hexdigest()
    return found, number


def check_summaries(run):
    """Epochs that have histograms are chosen by the job; so the nodes have to have the same ones.

    Training never waits for the writer. On a busy machine all nodes can therefore skip the same epoch, but only a few.
    """
    histograms = {("train", f"{layer}/{name}{part}/histogram", epoch) for layer in ("dense", "dense_1") for name in ("kernel", "bias")
                  for part in ("", "/gradient") for epoch in range(1, EPOCHS + 1)}
    images = {("validation", "confusion_matrix", epoch) for epoch in range(1, EPOCHS + 1) if epoch == 1 or epoch % 3 == 0}
    nodes = {node: summaries(node) for node in sorted(run.glob("node-*"))}
    skipped = set(range(1, EPOCHS + 1)) - {epoch for found, _ in nodes.values() for _, _, epoch in found}
    print(f"{len(skipped)} of {EPOCHS} epochs were skipped by all nodes")
    first, bad = None, int(len(skipped) > EPOCHS // 4)
    for node, (found, number) in nodes.items():
        first = first or found
        missing = {key for key in histograms | images if key[2] not in skipped} - found.keys()
        others = sum(found[key] != first.get(key) for key in found)
        print(f"{node.name}: {number} histograms and images")
        if number != len(found) or missing or others:
            bad += 1
            print(f"{node.name}: {number - len(found)} are there again, {others} differ, {len(missing)} are missing: {sorted(missing)[:5]}")
    return bad


def check(run):
    want = scalars_of_journals(run)
    steps = want["train", "batch_loss"]
    if sorted(steps) != list(range(1, len(steps) + 1)):
        sys.exit("the journals are missing steps")
    bad = 0
    for node in sorted(run.glob("node-*")):
        for read in accumulated, raw:
            got = {(d, tag): values for d in ("train", "validation") for tag, values in read(node / d).items()}
            for key in sorted(want.keys() | got.keys()):
                if got.get(key) != sorted(want.get(key, {}).items()):
                    bad += 1
                    print(f"{node.name}, {read.__name__}, {'/'.join(key)}: {len(got.get(key, []))} values, want {len(want.get(key, {}))}")
        files = len(list((node / "train").glob("*tfevents*")))
        print(f"{node.name}: {sum(map(len, want.values()))} scalars in {len(want)} curves, {files} files in train")
    return bad


def main():
    dlnode = os.path.abspath(sys.argv[1])
    with tempfile.TemporaryDirectory() as directory:
        run = Path(os.environ.get("RUN_DIR", directory)) / "run"
        job = Path(directory) / "job.yaml"
        job.write_text(JOB)
        train(dlnode, run, job)
        if check(run) + check_summaries(run):
            sys.exit("FAILED: the event files differ from the journals, or from one another")
    print("each scalar, histogram and image is there exactly once")


if __name__ == "__main__":
    main()

"""Compares the times to a validation score of Keras programs with `machines=8` and on one machine.

    KERAS_BACKEND=tensorflow time_to_score.py train DIRECTORY DATA TASK SEED [--epochs N] [--steps N] [--link L]
    KERAS_BACKEND=tensorflow time_to_score.py program DIRECTORY DATA TASK SEED
    KERAS_BACKEND=tensorflow time_to_score.py forecast DIRECTORY DATA TASK SEED
    KERAS_BACKEND=tensorflow time_to_score.py report DIRECTORY

`train` fits a task of score_tasks.py with and without `machines=8`, and stores the validation loss of each epoch in
DIRECTORY/TASK/seed-SEED. The losses are the same on any nodes, so one process computes them. The same command resumes.
DATA has mnist/, banking77/train.csv, tinyshakespeare.txt and dogs-vs-cats-2000.tar.

The target is the best loss of the cluster. One machine stops as soon as it has that, and its schedule is shortened as
far as it still gets there. If it never does, the target is its own best loss.

`program` is the plain fit of a task, for `go run . cluster-keras -json DIRECTORY/TASK/times.json`. `report` prints the
batches to the target, and converts them to times if that file exists. `forecast` trains the first tenth of the
cluster's fit, at whose end dlnode forecasts the speedup in updates.
"""

import argparse
import json
import statistics
import time
from dataclasses import asdict, dataclass, replace
from pathlib import Path

import dlnode.keras
import keras
from score_tasks import TASKS, Program, Setting, Task

MACHINES = 8
SCHEDULE_LENGTHS = 8  # among which the shortest is searched


@dataclass
class Curve:
    """The result of a fit."""

    steps_per_epoch: int
    losses: list[float]  # on the validation set after each epoch; or else the program's score before and after the fit
    is_validated: bool
    model_sha256: str
    seconds: float  # that this process took, which may have resumed the fit

    @staticmethod
    def read(path: Path) -> Curve:
        return Curve(**json.loads(path.read_text()))

    def epochs_to(self, target: float) -> int | None:
        return next((epoch for epoch, loss in enumerate(self.losses, 1) if loss <= target), None)


def build(task: Task, data: Path, directory: Path, seed: int) -> Program:
    keras.backend.clear_session()
    keras.utils.set_random_seed(seed)
    program = task.build(Setting(data, task.epochs * task.steps_per_epoch, directory))
    program.arguments.update(epochs=task.epochs, steps_per_epoch=task.steps_per_epoch, verbose=0)
    return program


class StopAt(keras.callbacks.Callback):
    def __init__(self, target: float) -> None:
        super().__init__()
        self.target = target

    def on_epoch_end(self, epoch: int, logs: dict[str, float]) -> None:
        self.model.stop_training = logs["val_loss"] <= self.target


def fit_once(task: Task, data: Path, directory: Path, seed: int, machines: int, target: float | None = None) -> Curve:
    """Return the stored result of a fit, which runs first if there is none. It stops at the target."""
    name = "cluster" if machines > 1 else f"one-{task.epochs}"
    path = directory / f"{name}.json"
    if path.exists():
        return Curve.read(path)
    model, arguments, score = build(task, data, directory, seed)
    before, start = score() if score else 0, time.perf_counter()
    callbacks = [] if score or target is None else [StopAt(target)]
    plan = {"machines": machines, "link": task.link} if machines > 1 else {}
    history = dlnode.keras.fit(model, **arguments, callbacks=callbacks, **plan, dir=directory / name)
    seconds = time.perf_counter() - start
    losses = [before, score()] if score else history.history["val_loss"]
    curve = Curve(task.steps_per_epoch, losses, not score, history.model_sha256, seconds)
    partial = path.with_suffix(".partial")
    partial.write_text(json.dumps(asdict(curve)))
    partial.replace(path)
    print(f"{directory / name}: best loss {min(losses):.5g}, after {seconds:.0f} s", flush=True)
    return curve


def train(task: Task, data: Path, directory: Path, seed: int) -> None:
    target = min(fit_once(task, data, directory, seed, MACHINES).losses)
    too_short, enough = (0 if task.has_schedule else SCHEDULE_LENGTHS - 1), SCHEDULE_LENGTHS + 1
    while enough - too_short > 1:
        length = (too_short + enough + 1) // 2
        shortened = replace(task, epochs=max(1, task.epochs * length // SCHEDULE_LENGTHS))
        if fit_once(shortened, data, directory, seed, 1, target).epochs_to(target):
            enough = length
        else:
            too_short = length


def epochs_to_target(cluster: Curve, ones: list[Curve]) -> tuple[float, int, int]:
    """Return the target, and the epochs that one machine and the cluster need for it."""
    target = max(min(cluster.losses), min(min(one.losses) for one in ones))
    of_cluster = cluster.epochs_to(target)
    assert of_cluster, "the target is no better than the cluster's best"
    return target, min(epochs for one in ones if (epochs := one.epochs_to(target))), of_cluster


def epoch_seconds(path: Path, side: str, steps: int) -> float:
    """Return the time of an epoch with its validation, given a result of the scale model."""
    times = json.loads(path.read_text())
    return float(steps * times["Step"][side] + times["Evaluation"][side]) / 1e9


def report_seed(directory: Path) -> float | None:
    """Print the row of a task and a seed. Return its speedup, if the times are known."""
    cluster, ones = Curve.read(directory / "cluster.json"), [Curve.read(path) for path in directory.glob("one-*.json")]
    row = f"| {directory.parent.name} | {directory.name.removeprefix('seed-')} |"
    if not cluster.is_validated:
        (untrained, together), alone = cluster.losses, ones[0].losses[-1]
        print(f"{row} untrained {untrained:.3g}, one machine {alone:.3g}, cluster {together:.3g} | | | | |")
        return None
    target, of_one, of_cluster = epochs_to_target(cluster, ones)
    steps = cluster.steps_per_epoch
    row += f" {target:.5g} | {of_one * steps} | {of_cluster * steps} | {MACHINES * of_one / of_cluster:.1f} |"
    times = directory.parent / "times.json"
    if not times.exists():
        print(f"{row} |")
        return None
    speedup = of_one * epoch_seconds(times, "One", steps) / (of_cluster * epoch_seconds(times, "Cluster", steps))
    print(f"{row} {speedup:.1f} |")
    return speedup


def report(directory: Path) -> None:
    print("| task | seed | target loss | batches, one machine | batches, cluster | speedup in updates | in time |")
    print("|---|--:|--:|--:|--:|--:|--:|")
    means = []
    for name, task in TASKS.items():
        finished = sorted({path.parent for path in directory.glob(f"{name}/seed-*/one-*.json")})
        speedups = [speedup for seed in finished if (speedup := report_seed(seed))]
        if speedups:
            mean = statistics.geometric_mean(speedups)
            print(f"| {name} | mean of {len(speedups)} | | | | | **{mean:.1f}** |")
            means += [mean] if task.is_in_mean else []
    if means:
        print(f"| geometric mean of {len(means)} tasks | | | | | | **{statistics.geometric_mean(means):.1f}** |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("report").add_argument("directory", type=Path)
    for name in "train", "program", "forecast":
        command = commands.add_parser(name)
        command.add_argument("directory", type=Path)
        command.add_argument("data", type=Path)
        command.add_argument("task", choices=TASKS)
        command.add_argument("seed", type=int)
        command.add_argument("--epochs", type=int, help="instead of the task's, for a trial in another directory")
        command.add_argument("--steps", type=int, help="of an epoch, likewise")
        command.add_argument("--link", help="for which machines= plans, likewise")
    arguments = parser.parse_args()
    if arguments.command == "report":
        report(arguments.directory)
        return
    task = TASKS[arguments.task]
    task = replace(task, epochs=arguments.epochs or task.epochs)
    task = replace(task, steps_per_epoch=arguments.steps or task.steps_per_epoch, link=arguments.link or task.link)
    directory = arguments.directory.resolve() / arguments.task / f"seed-{arguments.seed}"
    if arguments.command == "train":
        train(task, arguments.data, directory, arguments.seed)
        return
    program = build(task, arguments.data, directory, arguments.seed)
    if arguments.command == "forecast":
        program.arguments.update(epochs=task.epochs // 10, verbose=2, machines=MACHINES, link=task.link)
    dlnode.keras.fit(program.model, **program.arguments)


if __name__ == "__main__":
    main()

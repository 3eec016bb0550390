"""Plays a month of nights on a real Delta table, on three nodes that are killed, and beside a single process.

    python delta_month.py DLNODE [--seed 1] [--days 31]

Each day appends rows. On some days, late rows arrive, MERGE corrects a label, or OPTIMIZE compacts the table. DELETE
and VACUUM remove the days that are older than nine.

The model shows what it has learned. A few rows of each day have a category of their own, and the learning rate is so
low that this category's weight moves by one unit whenever its row is learned: up for the label 1, and down for 0.
After each night, each of these rows must count once, with its present label, and both runs must have one SHA-256.

Runs on Linux. Needs deltalake and pyarrow.
"""
import argparse
import datetime
import json
import math
import os
import pathlib
import random
import signal
import subprocess
import sys
import tempfile
from dataclasses import dataclass

import pyarrow as pa
from deltalake import DeltaTable, write_deltalake
from program import Argument, resolved, run

JOB = """data:
  csv:
    {path: log, in_place: true, target: y, categorical: [slot], ignore: [day], test_split: 0,
     periods: {by: [day], rows: 500}}
model: [{dense: {units: 1, activation: sigmoid, use_bias: false, kernel_initializer: zeros}}]
loss: binary_crossentropy
optimizer: {sgd: {learning_rate: 0.064, momentum: 0}}
batch: {global: 64, microbatch: 16}
shuffle: shards
"""
UNIT = 0.064 / 64 / 2  # the learning rate over the batch, times the error of a prediction of one half
SLOTS = 300
OTHER_ROWS = 12_000  # of each day, so that a night lasts long enough for a kill
KEPT_NIGHTS = 3
RETAINED_DAYS = 9


@dataclass
class Row:
    day: int
    slot: str
    label: int


def date_of(day: int) -> datetime.date:
    return datetime.date(2026, 2, 28) + datetime.timedelta(day)


def table_of(rows: list[Row]) -> pa.Table:
    return pa.Table.from_pylist([{"day": date_of(row.day), "slot": row.slot, "y": row.label} for row in rows])


class Log:
    """A Delta table that knows which rows are right. Its first day has each category with both labels."""

    def __init__(self, path: pathlib.Path, seed: int) -> None:
        self.path = path
        self.random = random.Random(seed)
        self.truth: list[Row] = []
        self.last_change = 0
        slots = ["other", *(f"s{number}" for number in range(SLOTS))]
        self.append([Row(1, slot, label) for slot in slots for label in (0, 1)])

    def append(self, rows: list[Row]) -> None:
        write_deltalake(self.path, table_of(rows), mode="append")

    def new_rows(self, day: int, count: int) -> list[Row]:
        for _ in range(count):
            self.truth.append(Row(day, f"s{len(self.truth)}", self.random.randrange(2)))
        return self.truth[-count:]

    def add_day(self, day: int) -> None:
        self.append(self.new_rows(day, 6) + [Row(day, "other", number % 2) for number in range(OTHER_ROWS)])

    def change(self, day: int) -> list[str]:
        """Changes the past within the kept nights, and maintains the table. Returns the names of what was done."""
        done = []
        changed = day - self.random.randint(1, KEPT_NIGHTS)
        if changed > 1 and day - self.last_change > KEPT_NIGHTS:
            self.last_change = day
            if self.random.randrange(2):
                self.append(self.new_rows(changed, 2))
                done.append(f"late rows of day {changed}")
            else:
                self.correct(self.random.choice([row for row in self.truth if row.day == changed]))
                done.append(f"MERGE into day {changed}")
        table = DeltaTable(self.path)
        if self.random.randrange(2):
            table.optimize.compact()
            done.append("OPTIMIZE")
        if day > RETAINED_DAYS:
            table.delete(f"day <= '{date_of(day - RETAINED_DAYS)}'")
            table.vacuum(retention_hours=0, enforce_retention_duration=False, dry_run=False)
            done.append("DELETE, VACUUM")
        return done

    def correct(self, row: Row) -> None:
        row.label = 1 - row.label
        same_row = "old.day = new.day AND old.slot = new.slot"
        merger = DeltaTable(self.path).merge(table_of([row]), same_row, source_alias="new", target_alias="old")
        merger.when_matched_update_all().execute()


def children_of(pid: int) -> list[int]:
    lists = pathlib.Path(f"/proc/{pid}/task").glob("*/children")
    return [int(child) for path in lists for child in path.read_text().split()]


def night(command: list[Argument], work: pathlib.Path, kills: bool) -> tuple[str, bool]:
    """Returns the SHA-256 of a night's model, and whether a node was killed. That happens at its first progress."""
    environment = os.environ | {"DLNODE_DATA": str(work / "cache")}
    digest, has_killed = "", False
    with subprocess.Popen([*command, "--events"], cwd=work, env=environment, stdout=subprocess.PIPE) as process:
        for line in process.stdout or ():
            report = json.loads(line)
            if "progress" in report and kills and not has_killed and (nodes := children_of(process.pid)):
                os.kill(nodes[0], signal.SIGKILL)
                has_killed = True
            if "result" in report:
                digest = report["result"].get("model_sha256", "")
    if process.returncode != 0 or not digest:
        sys.exit(f"{' '.join(map(str, command))} has failed with code {process.returncode}")
    return digest, has_killed


def wrong_rows(dlnode: pathlib.Path, work: pathlib.Path, truth: list[Row]) -> list[Row]:
    """Returns the rows that the cluster's model has not learned exactly once, and with their present label."""
    (work / "slots.csv").write_text("slot\n" + "".join(f"{row.slot}\n" for row in truth))
    lines, _ = run([dlnode, "predict", "--json", "cluster", "slots.csv"], work)
    probabilities = [json.loads(line)["output"][0] for line in lines.splitlines()]
    if len(probabilities) != len(truth):
        sys.exit(f"{len(truth)} rows have {len(probabilities)} predictions")
    counts = [round(math.log(p / (1 - p)) / UNIT) for p in probabilities]
    return [row for row, count in zip(truth, counts) if count != 2 * row.label - 1]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode", type=resolved)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--days", type=int, default=31)
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        work = pathlib.Path(folder)
        (work / "job.yaml").write_text(JOB)
        log = Log(work / "log", args.seed)
        log.add_day(2)
        common = ["job.yaml", "--threads", "1", "--http", "off", "--dir"]
        for day in range(3, args.days + 1):
            log.add_day(day)
            done = log.change(day) if day > 3 else []
            alone, _ = night([args.dlnode, "train", *common, "alone"], work, kills=False)
            together, has_killed = night([args.dlnode, "launch", *common, "cluster", "-n", "3"], work, day % 2 == 0)
            wrong = wrong_rows(args.dlnode, work, log.truth)
            print(f"day {day}: {together[:8]}", *done, *["a node was killed"] * has_killed, sep="; ", flush=True)
            if together != alone or wrong:
                sys.exit(f"seed {args.seed}: one process has {alone[:8]}, and these rows are wrong: {wrong}")
    print(f"seed {args.seed}: equal, and each of {len(log.truth)} rows was learned once")


if __name__ == "__main__":
    main()

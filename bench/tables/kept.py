"""Checks that `dlnode predict --keep` copies columns of all types exactly.

    python kept.py DLNODE

pyarrow, DuckDB and Polars each write a table. Each of them must then read the same types and values from the
predictions as from that table. Needs duckdb, polars, pyarrow and pytz.
"""
import datetime
import decimal
import pathlib
import sys
import tempfile
import uuid
from collections.abc import Callable

import duckdb
import polars
import pyarrow as pa
import pyarrow.parquet as pq
from program import resolved, run

TOKYO = pa.timestamp("ns", "Asia/Tokyo")
AMOUNTS = [decimal.Decimal("-1.230"), decimal.Decimal("99.001")]
COLUMNS = {
    "string": pa.array(["", " a\r\nb\0"]),
    "large": pa.array(["-Nx3", "é"], pa.large_string()),
    "category": pa.array(["b", "a"]).dictionary_encode(),
    "binary": pa.array([b"", b"\xff\0"]),
    "fixed": pa.array([b"abc", b"\0\0\xff"], pa.binary(3)),
    "uuid": pa.array([uuid.UUID(int=1).bytes, b"\xff" * 16], pa.uuid()),
    "bool": pa.array([True, False]),
    "int8": pa.array([-128, 127], pa.int8()),
    "uint32": pa.array([0, 2**32 - 1], pa.uint32()),
    "int64": pa.array([-(2**63), 2**53 + 1]),
    "uint64": pa.array([1, 2**64 - 1], pa.uint64()),
    "float": pa.array([1.234, -0.0], pa.float32()),
    "double": pa.array([float("nan"), float("inf")]),
    "decimal": pa.array(AMOUNTS, pa.decimal128(5, 3)),
    "wide_decimal": pa.array(AMOUNTS, pa.decimal128(38, 3)),
    "date": pa.array([datetime.date(1900, 1, 1), datetime.date(2025, 3, 2)]),
    "time": pa.array([1, 86399999999], pa.time64("us")),
    "naive": pa.array([-1, 1700000000123], pa.timestamp("ms")),
    "zoned": pa.array([1, 1700000000123456789], TOKYO),
    "duration": pa.array([1, 86400000], pa.duration("ms")),
    "list": pa.array([[], [[1, None], None, []]]),
    "struct": pa.array([{"z": 1, "a": ["x", ""]}, {}], pa.struct([("z", TOKYO), ("a", pa.list_(pa.string()))])),
    "map": pa.array([[], [("k", 1), ("l", None)]], pa.map_(pa.string(), pa.int32())),
}
NO_INTERVAL = "* replace (epoch_ms(duration) as duration)"  # Polars cannot open a file that has an interval
WRITERS: dict[str, Callable[[pa.Table, str], object]] = {
    "pyarrow": lambda table, path: pq.write_table(table, path, row_group_size=1100),
    "int96": lambda table, path: pq.write_table(table, path, use_deprecated_int96_timestamps=True, store_schema=False),
    "duckdb": lambda table, path: duckdb.from_arrow(table).select(NO_INTERVAL).write_parquet(path),
    "polars": lambda table, path: polars.DataFrame(table).write_parquet(path),
}
READERS: dict[str, Callable[[str, str], pa.Table]] = {
    "pyarrow": lambda path, name: pq.read_table(path, columns=[name]),
    "duckdb": lambda path, name: pa.table(duckdb.sql(f"select \"{name}\" from '{path}'")),
    "polars": lambda path, name: polars.read_parquet(path, columns=[name]).to_arrow(),
}


def all_types(rows: int) -> pa.Table:
    """Returns a table with the feature x, and with a null in every third row of COLUMNS."""
    order = pa.array([(0, 1, None)[i % 3] for i in range(rows)])
    table = pa.table({name: values.take(order) for name, values in COLUMNS.items()})
    vectors = pa.array([[i, 1] for i in range(rows)], pa.list_(pa.float32(), 2))
    table = table.append_column(pa.field("vector", vectors.type, nullable=False), vectors)
    return table.append_column(pa.field("x", pa.int64(), nullable=False), pa.array(range(rows)))


def content(table: pa.Table) -> str:
    """Returns the type and the values of the only column. The width of a dictionary's indices does not count."""
    kind = table[0].type
    return f"{'categories' if pa.types.is_dictionary(kind) else kind} {table[0].to_pylist()}"


def differences(dlnode: pathlib.Path, work: pathlib.Path) -> list[str]:
    (work / "train.csv").write_text("x,y\n" + "".join(f"{i * 37 % 101},{i % 2}\n" for i in range(200)))
    run([dlnode, "train", "train.csv", "--target", "y", "--epochs", "1", "--dir", "run"], work)
    table, found = all_types(3000), []
    given, scores = str(work / "given.parquet"), str(work / "scores.parquet")
    for writer, write in WRITERS.items():
        write(table, given)
        run([dlnode, "predict", "run", given, "--output", scores, "--keep", ",".join(table.column_names)], work)
        for reader, read in READERS.items():
            for name in table.column_names:
                want, got = content(read(given, name)), content(read(scores, name))
                if got != want:
                    found.append(f"{name} from {writer}, read by {reader}: got {got[:150]}, want {want[:150]}")
    return found


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        if problems := differences(resolved(sys.argv[1]), pathlib.Path(directory)):
            sys.exit("\n".join(problems))
    print("all types and values are equal")

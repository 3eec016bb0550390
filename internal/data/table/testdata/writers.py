"""Writes the same values with several Parquet writers into writers/, and their meaning into writers/want.json.

Needs pyarrow, duckdb, polars, pandas, fastparquet, pyspark and Java.
"""
import base64
import datetime as dt
import json
import math
import re
import shutil
import tempfile
import uuid
from decimal import Decimal
from pathlib import Path
from typing import Any, NamedTuple

import duckdb
import fastparquet
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
from pyspark.sql import SparkSession

OUT = Path(__file__).parent / "writers"


class Column(NamedTuple):
    arrow: Any
    spark: str  # empty if Spark lacks the type
    values: list[Any]  # of three rows; a fourth row is null


CLOCKS = [dt.datetime.fromisoformat(t) for t in ("2024-01-31 23:30:00.25", "1969-12-31 23:59:59.5", "1880-07-01")]
INSTANTS = [t.replace(tzinfo=dt.UTC) for t in CLOCKS]
WAITS = [dt.timedelta(days=40, seconds=1.5), dt.timedelta(0), dt.timedelta(hours=25)]
TIMES = [dt.time(8, 30), dt.time(0), dt.time(23, 59, 59, 250000)]
WORDS = ["b", "a", "b"]
COLUMNS = {
    "bool": Column(pa.bool_(), "boolean", [True, False, True]),
    "int8": Column(pa.int8(), "byte", [-128, 127, 0]),
    "int16": Column(pa.int16(), "short", [-2**15, 2**15 - 1, 0]),
    "int32": Column(pa.int32(), "int", [-2**31, 2**31 - 1, 0]),
    "int64": Column(pa.int64(), "long", [-2**63, 2**63 - 1, 2**53 + 1]),
    "uint8": Column(pa.uint8(), "", [0, 255, 128]),
    "uint16": Column(pa.uint16(), "", [0, 2**16 - 1, 2**15]),
    "uint32": Column(pa.uint32(), "", [0, 2**32 - 1, 2**31]),
    "uint64": Column(pa.uint64(), "", [0, 2**64 - 1, 2**63]),
    "float16": Column(pa.float16(), "", [-1.5, 65504.0, math.nan]),
    "float32": Column(pa.float32(), "float", [0.1, -3.4e38, math.nan]),
    "float64": Column(pa.float64(), "double", [1.234, 5e-324, -math.inf]),
    "decimal9": Column(pa.decimal128(9, 2), "decimal(9,2)", [Decimal("-0.01"), Decimal("9999999.99"), Decimal(0)]),
    "decimal18": Column(pa.decimal128(18, 0), "decimal(18,0)", [Decimal(10**18 - 1), Decimal(-100), Decimal(0)]),
    "decimal38": Column(pa.decimal128(38, 3), "decimal(38,3)", [Decimal(1 - 10**35), Decimal("1.234"), Decimal(0)]),
    "string": Column(pa.string(), "string", ["1.10", 'Ulm, "東京"', "NA"]),
    "category": Column(pa.dictionary(pa.int8(), pa.string()), "", WORDS),
    "json": Column(pa.json_(), "", ['{"a":1}', "[]", "2"]),
    "binary": Column(pa.binary(), "binary", [b"\xff\0", b"\0", b"\0\1\2"]),
    "uuid": Column(pa.uuid(), "", [uuid.UUID(int=n) for n in (0, 2**127, 2**128 - 2)]),
    "nothing": Column(pa.null(), "", [None] * 3),
    "date": Column(pa.date32(), "date", [dt.date(2024, 2, 29), dt.date(1969, 12, 31), dt.date(9999, 12, 31)]),
    "time_ms": Column(pa.time32("ms"), "", TIMES),
    "time_ns": Column(pa.time64("ns"), "", TIMES),
    "naive_ms": Column(pa.timestamp("ms"), "timestamp_ntz", CLOCKS),
    "naive_ns": Column(pa.timestamp("ns"), "", CLOCKS),
    "utc": Column(pa.timestamp("us", "UTC"), "timestamp", INSTANTS),
    "tokyo": Column(pa.timestamp("us", "Asia/Tokyo"), "", INSTANTS),
    "wait_ms": Column(pa.duration("ms"), "interval day to second", WAITS),
    "wait_ns": Column(pa.duration("ns"), "", WAITS),
    "vector": Column(pa.list_(pa.float64()), "array<double>", [[0.5, math.nan], [None, -2.5], []]),
    "pair": Column(pa.list_(pa.float32(), 2), "", [[0.1, math.nan], [None, -2.5], [1.5, 2.5]]),
    "words": Column(pa.list_(pa.string()), "array<string>", [WORDS, ["", None], ["1"]]),
    "grid": Column(pa.list_(pa.list_(pa.int32())), "array<array<int>>", [[[1, 2], [], [3]], [None, [None]], []]),
    "waits": Column(pa.list_(pa.duration("us")), "array<interval day to second>", [WAITS, [None], []]),
    "singles": Column(pa.list_(pa.struct({"a": pa.int32()})), "array<struct<a:int>>", [[{"a": 1}], [None], []]),
    "event": Column(
        pa.struct({"tags": pa.list_(pa.string()), "at": pa.timestamp("us", "UTC"), "wait": pa.duration("us")}),
        "struct<tags:array<string>,at:timestamp,wait:interval day to second>",
        [{"tags": WORDS, "at": at, "wait": wait} for at, wait in zip(INSTANTS, WAITS)],
    ),
    "map": Column(pa.map_(pa.string(), pa.float64()), "map<string,double>", [[("k", 0.5)], [("n", None)], []]),
}

# Columns that only SQL can make: the expressions of DuckDB and of Spark, and the value of every row.
COMPUTED: dict[str, tuple[str, str, Any]] = {
    "months": ("interval 2 month", "interval 2 month", dt.timedelta(days=60)),
    "full_grid": ("[[1, 2], [3]]", "array(array(1, 2), array(3))", [[1, 2], [3]]),
    "full_singles": ("[{'a': 1}]", "array(named_struct('a', 1))", [{"a": 1}]),
    "variant": ("1::variant", "parse_json('1')", None),  # not supported
    "place": ("'POINT(1 2)'::geometry", "", None),  # likewise
}


def meaning(value: Any) -> Any:
    """Converts a value to the types of JSON, as the manual says it is read."""
    if isinstance(value, float) and not math.isfinite(value):
        return {math.inf: "+Inf", -math.inf: "-Inf"}.get(value)
    if isinstance(value, dt.timedelta):
        return value.total_seconds() if value.microseconds else int(value.total_seconds())
    if isinstance(value, (dt.date, dt.time, Decimal, uuid.UUID)):
        return re.sub(r"(\.\d*[1-9])0+\b", r"\1", str(value))
    if isinstance(value, bytes):
        return "data:application/octet-stream;base64," + base64.b64encode(value).decode()
    if isinstance(value, tuple):
        return {"key": value[0], "value": value[1]}
    if isinstance(value, list):
        return [meaning(v) for v in value]
    if isinstance(value, dict):
        return {key: meaning(v) for key, v in value.items()}
    return value


def field(value: Any) -> str:
    value = meaning(value)
    if value is None:
        return ""
    return value if isinstance(value, str) else json.dumps(value, separators=(",", ":"))


def write_want() -> None:
    values: dict[str, list[Any]] = {"row": list(range(4))}
    values |= {name: [*c.values, None] for name, c in COLUMNS.items()}
    values |= {name: [value] * 4 for name, (_, _, value) in COMPUTED.items()}
    lines = [f'"{name}": {json.dumps([field(v) for v in rows])}' for name, rows in values.items()]
    (OUT / "want.json").write_text("{\n" + ",\n".join(lines) + "\n}\n")


def write_pyarrow(table: Any) -> None:
    pq.write_table(table, OUT / "pyarrow.parquet", write_statistics=False)
    pq.write_table(table, OUT / "pyarrow-legacy.parquet", write_statistics=False, version="1.0",
                   use_deprecated_int96_timestamps=True, use_compliant_nested_type=False)


def write_duckdb(table: Any) -> None:
    duckdb.register("given", table.drop_columns("float16"))
    query = "select *, " + ", ".join(f'{sql} as "{name}"' for name, (sql, _, _) in COMPUTED.items()) + " from given"
    for version in "v1", "v2":
        options = f"parquet_version {version}, geoparquet_version {version}"
        duckdb.sql(f"copy ({query}) to '{OUT}/duckdb-{version}.parquet' ({options})")


def write_polars(table: Any) -> None:
    pl.DataFrame(table.drop_columns("uuid")).write_parquet(OUT / "polars.parquet", statistics=False)


def write_fastparquet(table: Any) -> None:
    kinds = ("row", "bool", "int", "uint", "float", "string", "category", "binary", "naive", "utc", "tokyo", "wait_")
    table = table.select([name for name in table.column_names if name.startswith(kinds)])
    frame = table.to_pandas()
    for name in table.column_names:
        if name.startswith(("int", "uint")):
            frame[name] = pd.array(table[name].to_pylist(), name.replace("u", "U").replace("i", "I"))
    fastparquet.write(str(OUT / "fastparquet.parquet"), frame, stats=False)
    times = frame[["row", "naive_ns", "tokyo"]].astype({"tokyo": "datetime64[ns, Asia/Tokyo]"})
    fastparquet.write(str(OUT / "fastparquet-int96.parquet"), times, stats=False, times="int96")


def write_spark() -> None:
    spark = SparkSession.builder.master("local[1]").config("spark.ui.enabled", "false").getOrCreate()
    values = {name: [*c.values, None] for name, c in COLUMNS.items() if c.spark}
    values["map"] = [None if pairs is None else dict(pairs) for pairs in values["map"]]
    schema = "row int, " + ", ".join(f"`{name}` {COLUMNS[name].spark}" for name in values)
    frame = spark.createDataFrame(list(zip(range(4), *values.values())), schema)
    frame = frame.selectExpr("*", *(f"{sql} as `{name}`" for name, (_, sql, _) in COMPUTED.items() if sql))
    for name, legacy, times in ("spark", "false", "TIMESTAMP_MICROS"), ("spark-legacy", "true", "INT96"):
        spark.conf.set("spark.sql.parquet.writeLegacyFormat", legacy)
        spark.conf.set("spark.sql.parquet.outputTimestampType", times)
        with tempfile.TemporaryDirectory() as folder:
            frame.coalesce(1).write.parquet(folder, mode="overwrite")
            shutil.copy(next(Path(folder).glob("*.parquet")), OUT / f"{name}.parquet")
    spark.stop()


def main() -> None:
    OUT.mkdir(exist_ok=True)
    table = pa.table({"row": range(4)} | {name: pa.array([*c.values, None], c.arrow) for name, c in COLUMNS.items()})
    write_want()
    write_pyarrow(table)
    write_duckdb(table)
    write_polars(table)
    write_fastparquet(table)
    write_spark()


if __name__ == "__main__":
    main()

"""Writes pages/*.parquet: the same table with each codec, encoding and version of pages, and from several writers.

It also writes two files that stretch the specification. It needs pyarrow, DuckDB, Polars, pandas and fastparquet.
"""
import pathlib

import duckdb
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq

rows = range(300)
table = pa.table({
    "number": [None if i % 7 == 0 else i * i % 101 for i in rows],
    "text": [None if i % 5 == 0 else f"word {i // 9}" for i in rows],
    "flag": [None if i % 11 == 0 else i % 50 < 30 for i in rows],
    "list": [None if i % 13 == 0 else [k or None for k in range(i % 4)] for i in rows],
})
deltas = {"number": "DELTA_BINARY_PACKED", "text": "DELTA_BYTE_ARRAY", "flag": "RLE"}
others = {"number": "BYTE_STREAM_SPLIT", "text": "DELTA_LENGTH_BYTE_ARRAY"}
folder = pathlib.Path(__file__).with_name("pages")
folder.mkdir(exist_ok=True)
for codec, version, encodings in [
    ("none", "1.0", None), ("none", "2.0", deltas), ("snappy", "1.0", {"text": "PLAIN"}), ("gzip", "2.0", None),
    ("brotli", "1.0", deltas), ("zstd", "2.0", others), ("lz4", "1.0", others),
]:
    pq.write_table(
        table, folder / f"{codec}-{version[0]}.parquet", compression=codec, data_page_version=version,
        use_dictionary=not encodings, column_encoding=encodings, data_page_size=1, write_batch_size=200,
        write_statistics=False, store_schema=False,
    )
pl.DataFrame(table).write_parquet(folder / "polars.parquet", statistics=False)
duckdb.register("rows", table)
DELTAS = "PARQUET_VERSION V2, DICTIONARY_SIZE_LIMIT 1"
duckdb.sql(f"COPY rows TO '{folder}/duckdb-1.parquet'")
duckdb.sql(f"COPY rows TO '{folder}/duckdb-2.parquet' ({DELTAS})")

hashes = [(i + 1) ** 3 * 0x9E3779B97F4A7C15 % 2**64 for i in range(40)]
u32, u64 = pa.array([h >> 32 for h in hashes], pa.uint32()), pa.array(hashes, pa.uint64())
duckdb.register("hashes", pa.table({"i32": u32.view(pa.int32()), "u32": u32, "i64": u64.view(pa.int64()), "u64": u64}))
duckdb.sql(f"COPY hashes TO '{folder.parent}/wide-deltas.parquet' ({DELTAS})")

times = pd.to_datetime(["2024-01-31 12:30:00", "1969-07-20 20:17:40"]).as_unit("ns")
pd.DataFrame({"time": times, "code": pd.Series(["abc", "def"], dtype=object)}).to_parquet(
    folder.parent / "padded.parquet", engine="fastparquet", times="int96", fixed_text={"code": 3}, compression=None,
)

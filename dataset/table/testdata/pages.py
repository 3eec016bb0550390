"""Writes pages/*.parquet: the same table with each codec, encoding and version of pages. It needs pyarrow."""
import pathlib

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

"""Writes declared.parquet, nested.parquet and many.parquet.

Needs pandas and pyarrow, and python -P because of csv.py.
"""
import json

import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq

frame = pd.DataFrame({
    "country": ["NA", "DE", None, "NA", "DE"],
    "zip": pd.Categorical([10115, 89073, 10115, 53111, 53111]),
    "label": [0, 1, 2, 1, -1],
})
table = pa.Table.from_pandas(frame)
features = {"label": {"names": ["world", "sports", "business"], "_type": "ClassLabel"}}
table = table.replace_schema_metadata({"huggingface": json.dumps({"info": {"features": features}})})
pq.write_table(table, "declared.parquet")

# The type of Spark's VectorUDT.
vector = pa.struct([
    ("type", pa.int8()), ("size", pa.int32()), ("indices", pa.list_(pa.int32())), ("values", pa.list_(pa.float64())),
])
pq.write_table(pa.table({
    "features": pa.array([
        {"type": 1, "values": [1.5, 0.0, 1.234]},
        {"type": 0, "size": 3, "indices": [1], "values": [7.0]},
        {"type": 0, "size": 3, "indices": [], "values": []},
    ], vector),
    "user": [{"age": 41, "town": "Ulm"}, {"age": 23, "town": "Bonn"}, {"age": 35, "town": "Ulm"}],
    "y": ["a", "b", "a"],
}), "nested.parquet")

many = pd.DataFrame({"zip": pd.Categorical([10000 + i % 4000 for i in range(8000)]), "y": ["a", "b"] * 4000})
pq.write_table(pa.Table.from_pandas(many), "many.parquet", compression="zstd", use_dictionary=["y"],
               column_encoding={"zip": "DELTA_BINARY_PACKED"})

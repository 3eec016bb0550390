"""Writes long.parquet, whose column has 5 MB when it is decoded. Needs pyarrow."""
import pyarrow as pa
import pyarrow.parquet as pq

pq.write_table(pa.table({"text": ["a" * 100_000] * 50}), "long.parquet", compression="zstd", use_dictionary=False,
               write_statistics=False)

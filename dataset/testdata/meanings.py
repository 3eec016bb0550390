"""Writes the files in meanings/. Needs pandas and pyarrow, and python -P because of csv.py."""
import json
from pathlib import Path
from typing import Any

import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq

OUT = Path(__file__).parent / "meanings"


def write(name: str, table: Any, *, store_schema: bool = True) -> None:
    pq.write_table(table, OUT / f"{name}.parquet", write_statistics=False, store_schema=store_schema)


def write_classes(name: str, classes: list[str], rows: list[str]) -> None:
    """Stores the class of each row in three columns, as Hugging Face's datasets does."""
    ids, label = [classes.index(row) for row in rows], {"names": classes, "_type": "ClassLabel"}
    features = {"x": label, "y": label, "tags": {"feature": label, "_type": "List"}}
    metadata = {"huggingface": json.dumps({"info": {"features": features}})}
    write(name, pa.table({"x": ids, "tags": [[i] for i in ids], "y": ids}, metadata=metadata))


def main() -> None:
    OUT.mkdir(exist_ok=True)
    write_classes("classes", ["red", "blue"], ["red", "blue"])
    write_classes("swapped", ["blue", "red"], ["red", "blue"])
    write_classes("more", ["green", "blue", "red"], ["red", "blue", "green"])

    hours = pd.to_datetime(["2024-10-27 01:10Z", "2024-10-27 00:50Z", "2024-10-27 09:00Z"])
    times = pa.table({"at": hours.tz_convert("Europe/Berlin"), "y": ["a", "b", "a"]})
    write("berlin", times)
    write("utc", times, store_schema=False)

    index = pd.MultiIndex.from_arrays([["u", "u", "v"] * 2, [3, 3, 7] * 2])
    columns = {"version": ["1.1", "1.10"] * 3, "price": ["1.10", "2.50"] * 3, "y": ["a", "b"] * 3}
    write("strings", pa.Table.from_pandas(pd.DataFrame(columns, index)))


if __name__ == "__main__":
    main()

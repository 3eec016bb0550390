"""The peer of predict.py. It predicts a folder with the model that train has stored in the working directory.

    python predict_lightgbm.py FOLDER KEEP
"""
import json
import pathlib
import sys

import lightgbm
import numpy as np
import numpy.typing as npt
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq


def features(rows: pa.RecordBatch, names: list[str], categories: dict[str, pa.Array]) -> npt.NDArray[np.float32]:
    x = np.empty((len(rows), len(names)), np.float32)
    for i, name in enumerate(names):
        column = rows[name]
        if name in categories:
            column = column.dictionary_encode()
            column = pc.index_in(column.dictionary, categories[name]).take(column.indices)
        x[:, i] = column.to_numpy(zero_copy_only=False).astype(np.float32)
    return x


def train(folder: pathlib.Path, target: str, work: pathlib.Path) -> None:
    table = pq.read_table(folder)
    rows = table.take(np.arange(0, len(table), 10)).combine_chunks().to_batches()[0]
    names = [name for name in table.column_names if name != target]
    categories = {name: rows[name].unique() for name in names if rows[name].type in (pa.string(), pa.large_string())}
    x, y = features(rows, names, categories), rows[target].to_numpy()
    data = lightgbm.Dataset(x, y, feature_name=names, categorical_feature=list(categories))
    lightgbm.train({"objective": "binary", "verbose": -1, "num_threads": 1}, data).save_model(work / "trees.txt")
    (work / "categories.json").write_text(json.dumps({name: known.to_pylist() for name, known in categories.items()}))


def predict(folder: pathlib.Path, keep: list[str]) -> None:
    pa.set_cpu_count(1)
    model = lightgbm.Booster(model_file="trees.txt")
    stored = json.loads(pathlib.Path("categories.json").read_text())
    names, categories = model.feature_name(), {name: pa.array(known) for name, known in stored.items()}
    parts = [pq.ParquetFile(path, read_dictionary=list(categories)) for path in sorted(folder.glob("*.parquet"))]
    schema = pa.schema([*map(parts[0].schema_arrow.field, keep), ("probability", pa.float32())])
    with pq.ParquetWriter("trees.parquet", schema) as out:
        for part in parts:
            for rows in part.iter_batches(columns=sorted({*names, *keep}), use_threads=False):
                scores = np.asarray(model.predict(features(rows, names, categories), num_threads=1), np.float32)
                out.write_batch(pa.record_batch([*(rows[name] for name in keep), scores], schema=schema))


if __name__ == "__main__":
    predict(pathlib.Path(sys.argv[1]), sys.argv[2].split(","))

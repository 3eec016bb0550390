"""predict.py MODEL.onnx TABLE.csv: prints the outputs of a model from `dlnode export` for each row of a table.

It needs Python 3.11 and `pip install onnxruntime xxhash tzdata`. It takes dates in ISO 8601, lists and objects in JSON,
and partitions as columns. It prints nan for a row that lacks a number in a column that was complete in training.

With pandas, read IDs as strings (dtype=str, keep_default_na=False), since floats lose leading zeros and digits beyond
2**53.
"""

import base64
import csv
import io
import json
import re
import sys
import unicodedata
import zoneinfo
from datetime import datetime
from typing import Any

import numpy
import onnxruntime
import xxhash

Column = dict[str, Any]  # as the metadata of the model describes it
Row = dict[str, str]

model = onnxruntime.InferenceSession(sys.argv[1])
about = model.get_modelmeta().custom_metadata_map
spellings = json.loads(about["spellings"])
booleans = dict.fromkeys(spellings["true"], 1) | dict.fromkeys(spellings["false"], 0)


def fold(value: str, signs: bool = False) -> str:  # "Phone" is the category "phone", and 1.0 is 1
    if signs and re.match(r"[-+][0-9]", value):
        return value[0].strip("+") + fold(value[1:])
    value = " ".join(unicodedata.normalize("NFKC", value).lower().split())
    return re.sub(r"^(.+)\.$|^([0-9]+)(?!,000$)[.,]0*$", r"\1\2", value)


def plain(column: Column, value: str) -> str:
    return value.replace(".", "").replace(",", ".") if column.get("decimal_comma") else value


def marker(value: str) -> object:  # -999.0 is the marker -999
    return float(value) if re.fullmatch(r"[-+]?[0-9]*\.?[0-9]+([eE][-+]?[0-9]+)?", value) else fold(value)


def field(column: Column, row: Row) -> str:  # returns "" for a missing value
    name, *keys = column.get("path", [column["name"]])
    value: Any = row[name].strip()
    if keys:
        value = None if value.lower() in spellings["missing"] else json.loads(value)
        for key in keys:
            value = value.get(key) if isinstance(value, dict) else value[key] if value else None
        value = "" if value is None else value.strip() if isinstance(value, str) else json.dumps(value)
    marked = column.get("marks") and value.lower() in spellings["missing"]
    return "" if marked or any(marker(na) == marker(plain(column, value)) for na in column.get("na", [])) else value


def hashed(column: Column, value: str, bins: int) -> int:
    if re.fullmatch(r"-?[0-9]+\.[0-9]*", value):  # 17.0 is the ID 17
        value = value.rstrip("0").rstrip(".")
    return int(xxhash.xxh64_intdigest(f"{column['name']}={value}".encode())) % bins


def one_id(column: Column, value: str) -> int:
    return hashed(column, value, int(about["id_bins"]))


def id_list(column: Column, value: str) -> list[int]:
    values = [str(v).strip() for v in json.loads(value or "[]") if v is not None]
    ids = [v for v in values if v and marker(v) not in map(marker, column.get("na", []))] or [""]
    indices = [1 + hashed(column, v, column["bins"] - 1) for v in ids[-column["maxlen"]:]]
    return indices + [0] * (column["maxlen"] - len(indices))


def date_part(column: Column, value: str) -> float:
    time, zone = datetime.fromisoformat(value), column.get("zone")
    if "zone_rules" in column and time.tzinfo:
        time = time.astimezone(zoneinfo.ZoneInfo.from_file(io.BytesIO(base64.b64decode(column["zone_rules"]))))
    elif zone and time.tzinfo:
        time = time.astimezone(datetime.strptime(zone, "%z").tzinfo if zone[0] in "+-" else zoneinfo.ZoneInfo(zone))
    if column["part"] == "days":
        return (time.replace(tzinfo=None, microsecond=0) - datetime(1970, 1, 1)).total_seconds() / 86400
    return time.isoweekday() if column["part"] == "weekday" else getattr(time, column["part"])


def number(column: Column, value: str) -> Any:
    kind = column["type"]
    if kind == "indicator":
        return value == ""
    if value == "":
        return numpy.nan
    if kind == "category" and value in column["names"]:
        return column["names"].index(value)
    if kind == "category":
        return column.get("folded", {}).get(fold(value, column.get("signs", False)), -1)
    if kind == "boolean":
        return booleans[value.lower()]
    if kind == "date":
        return date_part(column, value)
    return float(plain(column, value.replace(column.get("unit", ""), "")))


def inputs(rows: list[Row]) -> dict[str, Any]:
    x, lists = {}, json.loads(about.get("id_lists", "{}"))
    for given in model.get_inputs():
        if c := lists.get(given.name):
            x[given.name] = numpy.array([id_list(c, field(c, row)) for row in rows], "int64")
            continue
        is_ids = given.name == "ids"
        entry, encode, dtype = ("id_columns", one_id, "int64") if is_ids else ("columns", number, "float64")
        columns = json.loads(about[entry])
        x[given.name] = numpy.array([[encode(c, field(c, row)) for c in columns] for row in rows], dtype)
    return x


with open(sys.argv[2], newline="", encoding="utf-8") as file:
    for prediction in model.run(None, inputs(list(csv.DictReader(file))))[0]:
        print(*prediction)

"""Writes typed.parquet, its CSV export by pandas, and typed.xlsx. Needs pandas, pyarrow and openpyxl."""
import datetime as dt
import uuid

import openpyxl
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq

at = pd.to_datetime(["2024-01-01 02:00:00.250", "2024-07-01 23:30:00.750", None])
times = pd.DataFrame({
    "tokyo": at.tz_localize("Asia/Tokyo"),
    "berlin": at.tz_localize("Europe/Berlin"),
    "offset": at.tz_localize(dt.timezone(-dt.timedelta(hours=3, minutes=30))),
    "naive": at,
})
times.to_csv("typed.csv", index=False)
table = pa.Table.from_pandas(times).replace_schema_metadata()
for name, values in {
    "clock": pa.array([dt.time(8, 30), None, dt.time(0, 0, 1)]),
    "seconds": pa.array([90, 0, None], pa.duration("s")),
    "millis": pa.array([1500, 0, None], pa.duration("ms")),
    "nanos": pa.array([2 * 10**9, 0, None], pa.duration("ns")),
    "id": pa.array([uuid.UUID(int=2**128 - 2).bytes, None, None], pa.uuid()),
    "tags": pa.array([["a", 'b "c"'], [], None]),
    "grid": pa.array([[[1, 2], [], [3]], [None, [None]], None]),
    "spans": pa.array([[{"at": 1, "words": ["x", "y"]}, {"at": None, "words": []}], [None], []]),
    "map": pa.array([[("k", 0.5)], None, []], pa.map_(pa.string(), pa.float64())),
    "image": pa.array([{"bytes": b"GIF89a\0", "path": "a.gif"}, {"bytes": None, "path": "b.gif"}, None]),
    "blob": pa.array([b"\xff\0", b"text", None]),
}.items():
    table = table.append_column(name, values)
pq.write_table(table, "typed.parquet", row_group_size=2, write_statistics=False)

book = openpyxl.Workbook()
sheet = book.active
sheet.append(["format", "value", "last"])
day = dt.date(2023, 6, 23)
for code, value in [
    ("d-mmm", day), ("yyyy-mm", day), ('yyyy"年"m"月"d"日"', day), ("[$-407]d. mmmm yyyy", day), ("yyyymmdd", day),
    ("h:mm", dt.time(8, 30)), ("[h]:mm:ss", dt.timedelta(hours=25)), ('0.00 "marks"', 12), ("[Red]0.0\\m", 1.5),
    ("General", "1.10"), ("General", True),
]:
    sheet.append([code, value])
    sheet.cell(sheet.max_row, 2).number_format = code
sheet.append([])
sheet.append(["Source: a survey"])
book.save("typed.xlsx")

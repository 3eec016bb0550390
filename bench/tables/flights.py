"""Writes a log of flights for logs.py: the folder OUT/past, with a part for each month, and OUT/future.parquet.

    npm pack vega-datasets && tar xzf vega-datasets-*.tgz package/data/flights-3m.parquet
    python flights.py package/data/flights-3m.parquet OUT

The rows are three million flights of 2001, from the U.S. Bureau of Transportation Statistics. The target `late` is a
delay of over 15 minutes. The future has the days of the last 5 % of the rows. Needs pandas and pyarrow.
"""
import argparse

import pandas as pd
from program import resolved


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in ("flights", "out"):
        parser.add_argument(name, type=resolved)
    args = parser.parse_args()
    flights = pd.read_parquet(args.flights)
    time = flights["date"].dt
    log = flights[["origin", "destination", "distance"]].assign(
        date=time.date,
        weekday=time.day_name(),
        hour=time.hour.astype(str) + "h",
        route=flights["origin"] + "-" + flights["destination"],
        late=(flights["delay"] > 15).astype("int8"),
    )
    is_past = log["date"] < log["date"].iloc[len(log) * 95 // 100]
    (args.out / "past").mkdir(parents=True)
    for month, rows in log[is_past].groupby(time.month[is_past]):
        rows.to_parquet(args.out / f"past/{month:02}.parquet", index=False, row_group_size=100_000)
    log[~is_past].to_parquet(args.out / "future.parquet", index=False)


if __name__ == "__main__":
    main()

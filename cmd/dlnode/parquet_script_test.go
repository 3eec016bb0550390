package main

import (
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
)

// clicklog FILE FROM TO [HOW] writes some rows of parquetfile.ClickLog as Parquet. With HOW "disguised", the second row
// group has changed, but not the size or the footer. With "gaps", a whole row group and some other rows lack the
// target. With "flipped", every target is wrong.
func writeClickLog(ts *testscript.TestScript, args []string) {
	const groupRows, target = 100, 4
	rows := parquetfile.ClickLog(number(ts, args[1]), number(ts, args[2]))
	how := append(args, "")[3]
	for i, row := range rows[1:] {
		if how == "gaps" && (i/groupRows == 1 || i%50 == 0) {
			row[target] = ""
		}
		if how == "flipped" {
			row[target] = map[string]string{"0": "1", "1": "0"}[row[target]]
		}
	}
	file, err := parquetfile.Encode(rows, groupRows)
	if how == "disguised" {
		file, err = parquetfile.Disguise(rows, groupRows, 1, "price")
	}
	ts.Check(err)
	ts.Check(writeInPlace(ts.MkAbs(args[0]), file))
}

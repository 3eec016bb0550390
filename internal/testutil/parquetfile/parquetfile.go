// Package parquetfile writes small Parquet files for tests.
package parquetfile

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/parquet-go/parquet-go"
)

// Encode returns an uncompressed file with row groups of some size. The first row is the header, and an empty field is
// null. A column has integers or floating-point numbers if all its fields are such, and otherwise text. The file has
// the columns in the order of their names.
func Encode(rows [][]string, groupRows int) ([]byte, error) {
	header, rows := rows[0], rows[1:]
	fields, kinds := parquet.Group{}, make([]kind, len(header))
	for c, name := range header {
		kinds[c] = kindOf(rows, c)
		fields[name] = parquet.Optional(kinds[c].node)
	}
	var file bytes.Buffer
	w := parquet.NewWriter(&file, parquet.NewSchema("table", fields), parquet.MaxRowsPerRowGroup(int64(groupRows)))
	sorted := slices.Sorted(slices.Values(header))
	for _, fields := range rows {
		row := make(parquet.Row, len(header))
		for c, field := range fields {
			at := slices.Index(sorted, header[c])
			row[at] = parquet.NullValue().Level(0, 0, at)
			if value, err := kinds[c].parse(field); err == nil && field != "" {
				row[at] = parquet.ValueOf(value).Level(0, 1, at)
			}
		}
		if _, err := w.WriteRows([]parquet.Row{row}); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return file.Bytes(), err
}

// Of returns a file with a row for each struct. metadata holds keys, each followed by its value.
func Of[T any](rows []T, metadata ...string) ([]byte, error) {
	var options []parquet.WriterOption
	for pair := range slices.Chunk(metadata, 2) {
		options = append(options, parquet.KeyValueMetadata(pair[0], pair[1]))
	}
	var file bytes.Buffer
	err := parquet.Write(&file, rows, options...)
	return file.Bytes(), err
}

// Visits returns a file of Spark with the columns length, an interval of so many seconds, and y, their number.
func Visits(seconds ...int64) ([]byte, error) {
	type visit struct {
		Length int64 `parquet:"length"`
		Y      int64 `parquet:"y"`
	}
	var rows []visit
	for _, n := range seconds {
		rows = append(rows, visit{n * 1e6, n})
	}
	const schema = `{"fields": [{"name": "length", "type": "interval day to second"}]}`
	return Of(rows, "org.apache.spark.sql.parquet.row.metadata", schema)
}

// A kind is the type of a column.
type kind struct {
	node  parquet.Node
	parse func(field string) (any, error)
}

var kinds = []kind{
	{parquet.Int(64), func(field string) (any, error) { return strconv.ParseInt(field, 10, 64) }},
	{parquet.Leaf(parquet.DoubleType), func(field string) (any, error) { return strconv.ParseFloat(field, 64) }},
	{parquet.String(), func(field string) (any, error) { return field, nil }},
}

// kindOf returns the first kind that fits all fields of a column.
func kindOf(rows [][]string, column int) kind {
	return kinds[slices.IndexFunc(kinds, func(k kind) bool {
		return !slices.ContainsFunc(rows, func(row []string) bool {
			_, err := k.parse(row[column])
			return err != nil && row[column] != ""
		})
	})]
}

// Disguise returns a file that differs from that of [Encode] in one row group, but has its size and its footer. Two
// fields of a column have changed places in it. Row groups are numbered from 0.
func Disguise(rows [][]string, groupRows, group int, column string) ([]byte, error) {
	original, err := Encode(rows, groupRows)
	if err != nil {
		return nil, err
	}
	c, first := slices.Index(rows[0], column), 1+group*groupRows
	if c < 0 {
		return nil, fmt.Errorf("the table has no column %s", column)
	}
	for other := first + 1; other < min(len(rows), first+groupRows); other++ {
		changed := slices.Clone(rows)
		changed[first], changed[other] = slices.Clone(rows[first]), slices.Clone(rows[other])
		changed[first][c], changed[other][c] = rows[other][c], rows[first][c]
		file, err := Encode(changed, groupRows)
		if err != nil {
			return nil, err
		}
		if len(file) == len(original) && !bytes.Equal(file, original) { // the length of a page's checksum varies
			return file, nil
		}
	}
	return nil, errors.New("no exchange of two fields keeps the size of the file")
}

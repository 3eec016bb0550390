// Package testtables generates a log whose parts differ as those of real tables do, and stores it in several ways.
package testtables

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
)

// Header names the columns. The key numbers the rows, and amount is the target. Only the first parts have the column
// early, only the last have late, and promo is 0 except in one part.
var Header = []string{"key", "country", "device", "user", "time", "price", "promo", "member", "early", "late", "amount"}

// Parts is the number of parts. Each has the rows of one country.
const Parts = 40

// A Row holds the fields that are not missing, by column.
type Row map[string]string

// A Table holds the rows of each part.
type Table [Parts][]Row

// Generate returns a table with so many rows in each part.
func Generate(seed uint64, rows int) (t *Table) {
	t = new(Table)
	r := rand.New(rand.NewPCG(seed, 0))
	promoted := 1 + r.IntN(Parts-2)
	for part := range t {
		for i := range rows {
			t[part] = append(t[part], newRow(r, part*rows+i, part, part == promoted))
		}
	}
	return t
}

func newRow(r *rand.Rand, key, part int, isPromoted bool) Row {
	zone := time.FixedZone("", 3600*(part%3))
	price, promo := 10+r.IntN(9000), 0
	if isPromoted {
		promo = r.IntN(2)
	}
	row := Row{
		"key":     fmt.Sprintf("k%d", key),
		"country": fmt.Sprintf("%c%c", 'a'+part/8, 'p'+part%8),
		"device":  []string{"phone", "phone", "Phone", "desktop"}[r.IntN(4)],
		"user":    strconv.FormatInt(1<<60+r.Int64N(50)*7919, 10),
		"time":    time.Unix(1_700_000_000+r.Int64N(400*86400), 0).In(zone).Format(time.RFC3339),
		"price":   fmt.Sprintf("%d.%02d", price/100, price%100),
		"promo":   strconv.Itoa(promo),
		"member":  strconv.FormatBool(r.IntN(2) == 0),
		"amount":  fmt.Sprintf("%d.5", price/1000+10*(part%2)+20*promo),
	}
	if part < Parts/2 {
		row["early"] = []string{"red", "green"}[r.IntN(2)]
	}
	if part >= Parts/3 {
		row["late"] = strconv.FormatFloat(r.Float64(), 'f', -1, 64)
	}
	return row
}

// Rows returns the rows of all parts.
func (t *Table) Rows() []Row { return slices.Concat(t[:]...) }

// A Storage is a way to store a table.
type Storage struct {
	Format      string // parquet, jsonl or csv
	Partitioned bool   // the country is the name of a folder instead of a column
}

// Files returns the content of each part by its slash-separated name. Parquet files have two row groups. Only CSV files
// have the columns that are empty in them.
func (t *Table) Files(tb testing.TB, s Storage) map[string][]byte {
	files := map[string][]byte{}
	for part, rows := range t {
		name := fmt.Sprintf("part-%02d.%s", part, s.Format)
		if s.Partitioned {
			name = "country=" + rows[0]["country"] + "/" + name
		}
		header := slices.DeleteFunc(slices.Clone(Header), func(column string) bool {
			isFilled := slices.ContainsFunc(rows, func(row Row) bool { return row[column] != "" })
			return column == "country" && s.Partitioned || s.Format != "csv" && !isFilled
		})
		var err error
		if files[name], err = encode(s.Format, header, rows); err != nil {
			tb.Fatal(err)
		}
	}
	return files
}

// Write stores the table in a temporary directory, and returns its path.
func (t *Table) Write(tb testing.TB, s Storage) string {
	dir := tb.TempDir()
	for name, content := range t.Files(tb, s) {
		path := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			tb.Fatal(err)
		}
		if err := os.WriteFile(path, content, 0o644); err != nil {
			tb.Fatal(err)
		}
	}
	return dir
}

func encode(format string, header []string, rows []Row) ([]byte, error) {
	lines := [][]string{header}
	for _, row := range rows {
		fields := make([]string, len(header))
		for i, column := range header {
			fields[i] = row[column]
		}
		lines = append(lines, fields)
	}
	switch format {
	case "parquet":
		return parquetfile.Encode(lines, (len(rows)+1)/2)
	case "csv":
		var file bytes.Buffer
		err := csv.NewWriter(&file).WriteAll(lines)
		return file.Bytes(), err
	}
	return jsonLines(header, lines[1:])
}

func jsonLines(header []string, rows [][]string) ([]byte, error) {
	var file bytes.Buffer
	for _, fields := range rows {
		object := map[string]any{}
		for i, field := range fields {
			if json.Valid([]byte(field)) { // a number or a Boolean
				object[header[i]] = json.RawMessage(field)
			} else if field != "" {
				object[header[i]] = field
			}
		}
		if err := json.NewEncoder(&file).Encode(object); err != nil {
			return nil, err
		}
	}
	return file.Bytes(), nil
}

package table

import (
	"encoding/binary"
	"encoding/json"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/dlnode/dlnode/internal/data/columnar"
)

// The files of these tests come from testdata/writers.py.

// sameValue reports whether two fields are the same text, number or instant.
func sameValue(a, b string) bool {
	if x, ok := new(big.Rat).SetString(a); ok {
		y, ok := new(big.Rat).SetString(b)
		return ok && x.Cmp(y) == 0
	}
	return inUTC(a) == inUTC(b)
}

func inUTC(field string) string {
	for _, offset := range []string{"-07:00", "-07:00:00"} {
		if t, err := time.Parse(time.DateTime+offset, field); err == nil {
			return t.UTC().String()
		}
	}
	return field
}

// writtenBy returns the table of a writer, and its fields by column.
func writtenBy(t *testing.T, writer string, o Options) (*Table, map[string][]string) {
	t.Helper()
	table, rows := read(t, fixture(t, "writers/"+writer+".parquet"), o)
	return table, byColumn(rows)
}

func typeNamed(t *Table, name string) columnar.Type { return t.Type(slices.Index(t.Columns(), name)) }

func TestEveryValueIsWhatItsWriterWasGiven(t *testing.T) {
	t.Parallel()
	var want map[string][]string
	check(t, json.Unmarshal([]byte(fixture(t, "writers/want.json")), &want))
	for _, writer := range []string{
		"pyarrow", "pyarrow-legacy", "duckdb-v1", "duckdb-v2", "polars",
		"fastparquet", "fastparquet-int96", "spark", "spark-legacy",
	} {
		t.Run(writer, func(t *testing.T) {
			t.Parallel()
			table, got := writtenBy(t, writer, Options{})
			for _, name := range table.Columns() {
				same := slices.EqualFunc(got[name], want[name], sameValue)
				if !same || name == "string" && !slices.Equal(got[name], want[name]) {
					t.Errorf("%s: got %q, want %q", name, got[name], want[name])
				}
			}
		})
	}
}

func TestWritersDeclareZonesAndCategories(t *testing.T) {
	t.Parallel()
	for _, writer := range []string{"pyarrow", "pyarrow-legacy", "polars", "fastparquet"} {
		table, _ := writtenBy(t, writer, Options{})
		zone, category := typeNamed(table, "tokyo").Zone, typeNamed(table, "category")
		bits := typeNamed(table, "float32").FloatBits
		if zone != "Asia/Tokyo" || !category.Categorical || bits != 32 {
			t.Errorf("%s: got the zone %q, the category %+v and %d bits", writer, zone, category, bits)
		}
	}
}

func TestAnUnsupportedTypeIsNamed(t *testing.T) {
	t.Parallel()
	onMars := strings.ReplaceAll(fixture(t, "writers/fastparquet.parquet"), "Asia/Tokyo", "Mars/Tokyo")
	for _, c := range []struct{ file, column, want string }{
		{fixture(t, "writers/spark.parquet"), "variant", "VARIANT"},
		{fixture(t, "writers/duckdb-v1.parquet"), "variant", "VARIANT"},
		{fixture(t, "writers/duckdb-v1.parquet"), "place", "GEOMETRY"},
		{fixture(t, "writers/duckdb-v2.parquet"), "place", "GEOMETRY"},
		{onMars, "tokyo", `TIMESTAMP with the unknown time zone "Mars/Tokyo"`},
	} {
		table, _ := read(t, c.file, Options{})
		warns := func(n Note) bool { return n.Warning && strings.Contains(n.Text, c.want) }
		if got := typeNamed(table, c.column).Unsupported; got != c.want || !slices.ContainsFunc(table.Notes(), warns) {
			t.Errorf("got %q with the notes %v, want %q", got, table.Notes(), c.want)
		}
	}
}

func TestNumerics10ReadsParquetLiterally(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ writer, column, old string }{
		{"duckdb-v1", "months", "data:application/octet-stream;base64,AgAAAAAAAAAAAAAA"},
		{"duckdb-v1", "utc", "2024-01-31 23:30:00.25"},
		{"fastparquet", "wait_ns", "00:00:01.5"},
		{"pyarrow", "vector", `[0.5,""]`},
		{"pyarrow", "waits", "[3456001500000,0,90000000000]"},
		{"spark", "wait_ms", "3456001500000"},
		{"spark-legacy", "words", `[{"array":"b"},{"array":"a"},{"array":"b"}]`},
	} {
		for _, version := range []int{10, 11} {
			_, got := writtenBy(t, c.writer, Options{Numerics: version})
			if field := got[c.column][0]; (field == c.old) != (version == 10) {
				t.Errorf("%s of %s is %s in numerics %d", c.column, c.writer, field, version)
			}
		}
	}
}

func TestOlderListsAndMapsFollowTheSpecification(t *testing.T) {
	t.Parallel()
	const pairs = `[{"key":"k","value":0.5}]`
	for _, c := range []struct{ name, writer, old, new, column, want string }{
		{"Thrift's tuples", "spark-legacy", "\x05array", "\x12full_singles_tuple", "full_singles", `[{"a":1}]`},
		{"other names", "spark-legacy", "\x05array", "\x04item", "full_singles", "[1]"},
		{"a repeated element", "spark-legacy", "\x05array", "\x04item", "full_grid", "[[1,2],[3]]"},
		{"a key of another name", "duckdb-v1", "\x03key", "\x03str", "map", pairs},
		{"MAP_KEY_VALUE", "duckdb-v1", "\x03map\x15\x02\x15\x02", "\x03map\x15\x02\x15\x04", "map", pairs},
	} {
		_, rows := read(t, editFooter(t, fixture(t, "writers/"+c.writer+".parquet"), c.old, c.new), Options{})
		if got := byColumn(rows)[c.column][0]; got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

// editFooter replaces some bytes wherever they occur in the footer of a file.
func editFooter(t *testing.T, file, from, to string) string {
	t.Helper()
	end := len(file) - 8
	begin := end - int(binary.LittleEndian.Uint32([]byte(file[end:])))
	footer := strings.ReplaceAll(file[begin:end], from, to)
	if footer == file[begin:end] {
		t.Fatalf("the footer lacks %q", from)
	}
	return file[:begin] + footer + string(binary.LittleEndian.AppendUint32(nil, uint32(len(footer)))) + parquetMagic
}

func TestADurationOfPandasKeepsItsDaysBesideASchemaOfArrow(t *testing.T) {
	t.Parallel()
	type row struct {
		Stay int64 `parquet:"stay,time(microsecond)"`
	}
	pandas := parquet.KeyValueMetadata("pandas", `{"columns": [{"field_name": "stay", "pandas_type": "timedelta64"}]}`)
	withoutHints := parquet.KeyValueMetadata("ARROW:schema", "AAAAAAAAAAAA")
	var file strings.Builder
	check(t, parquet.Write(&file, []row{{2 * 86400e6}}, pandas, withoutHints))
	for version, want := range map[int]string{11: "00:00:00", 12: "172800"} {
		if _, rows := read(t, file.String(), Options{Numerics: version}); byColumn(rows)["stay"][0] != want {
			t.Errorf("numerics %d: got %q, want %s", version, rows, want)
		}
	}
}

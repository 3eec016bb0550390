package table

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/column"
)

func TestParquetFilesHaveTheirValues(t *testing.T) {
	type row struct {
		Name  *string   `parquet:"name,optional"`
		Size  float64   `parquet:"size"`
		Small float32   `parquet:"small"`
		Count int64     `parquet:"count"`
		Day   int32     `parquet:"day,date"`
		At    time.Time `parquet:"at,timestamp(microsecond)"`
		Price int64     `parquet:"price,decimal(2:10)"`
		Is    bool      `parquet:"is"`
		Index int64     `parquet:"__index_level_0__"`
	}
	name := "Ann, \"A\""
	at := time.Date(2024, 1, 31, 12, 30, 0, 0, time.UTC)
	var b bytes.Buffer
	if err := parquet.Write(&b, []row{{&name, 1.5, 0.1, 7, 19753, at, 1250, true, 0}, {nil, 1.234, 2, -7, 0, at.AddDate(-60, 0, 0), -5, false, 1}}); err != nil {
		t.Fatal(err)
	}
	_, got := read(t, b.String(), Options{})
	want := [][]string{
		{"name", "size", "small", "count", "day", "at", "price", "is", ""},
		{name, "1.5", "0.1", "7", "2024-01-31", "2024-01-31 12:30:00+00:00", "12.5", "true", "0"},
		{"", "1.2340", "2", "-7", "1970-01-01", "1964-01-31 12:30:00+00:00", "-0.05", "false", "1"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestParquetFilesMayHaveUnsignedNumbersAndTimesOfSpark(t *testing.T) {
	type row struct {
		ID   uint32           `parquet:"id"`
		Hash uint64           `parquet:"hash"`
		At   deprecated.Int96 `parquet:"at"`
	}
	const second = 1_000_000_000
	var b bytes.Buffer
	if err := parquet.Write(&b, []row{{1<<32 - 1, 1<<64 - 1, deprecated.Int96{3 * second, 0, 2440588}}, {1, 2, deprecated.Int96{0, 0, 2440587}}}); err != nil {
		t.Fatal(err)
	}
	_, got := read(t, b.String(), Options{})
	want := [][]string{
		{"id", "hash", "at"},
		{"4294967295", "18446744073709551615", "1970-01-01 00:00:03+00:00"},
		{"1", "2", "1969-12-31 00:00:00+00:00"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestNumbersOf16Bits(t *testing.T) {
	for bits, want := range map[string]string{"\x00\x3c": "1", "\xec\xb5": "-0.3701172", "\x01\x00": "0.000000059604645", "\x00\x7c": "+Inf", "\x00\x7e": ""} {
		if got := string(appendHalf(nil, parquet.FixedLenByteArrayValue([]byte(bits)))); got != want {
			t.Errorf("% x: %s, want %s", bits, got, want)
		}
	}
}

// fixture returns a file that testdata/typed.py wrote.
func fixture(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// squares returns a Parquet file with n rows in several row groups.
func squares(t *testing.T, n int) string {
	t.Helper()
	rows := make([]struct{ N, Square int }, n)
	for i := range rows {
		rows[i].N, rows[i].Square = i, i*i
	}
	var b bytes.Buffer
	if err := parquet.Write(&b, rows, parquet.MaxRowsPerRowGroup(70)); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// byColumn returns the fields of each column, given the header and the rows.
func byColumn(rows [][]string) map[string][]string {
	columns := map[string][]string{}
	for _, row := range rows[1:] {
		for i, field := range row {
			columns[rows[0][i]] = append(columns[rows[0][i]], field)
		}
	}
	return columns
}

func TestParquetColumnsOfEveryTypeAreRead(t *testing.T) {
	_, got := read(t, fixture(t, "typed.parquet"), Options{})
	want := map[string][]string{
		"tokyo":   {"2024-01-01 02:00:00.25+09:00", "2024-07-01 23:30:00.75+09:00", ""},
		"berlin":  {"2024-01-01 02:00:00.25+01:00", "2024-07-01 23:30:00.75+02:00", ""},
		"offset":  {"2024-01-01 02:00:00.25-03:30", "2024-07-01 23:30:00.75-03:30", ""},
		"naive":   {"2024-01-01 02:00:00.25", "2024-07-01 23:30:00.75", ""},
		"clock":   {"08:30:00", "", "00:00:01"},
		"seconds": {"90", "0", ""},
		"millis":  {"1.5", "0", ""},
		"nanos":   {"2", "0", ""},
		"id":      {"ffffffff-ffff-ffff-ffff-fffffffffffe", "", ""},
		"tags":    {`["a","b \"c\""]`, "[]", ""},
		"grid":    {"[[1,2],[],[3]]", "[null,[null]]", ""},
		"spans":   {`[{"at":1,"words":["x","y"]},{"at":null,"words":[]}]`, "[null]", "[]"},
		"map":     {`[{"key":"k","value":0.5}]`, "", "[]"},
		"image":   {"data:image/gif;base64,R0lGODlhAA==", "b.gif", ""},
		"blob":    {"data:application/octet-stream;base64,/wA=", "text", ""},
	}
	if diff := cmp.Diff(want, byColumn(got)); diff != "" {
		t.Error(diff)
	}
}

func TestAMomentIsTheSameInParquetAndCSV(t *testing.T) {
	_, rows := read(t, fixture(t, "typed.parquet"), Options{})
	_, exported := read(t, fixture(t, "typed.csv"), Options{})
	for name, fields := range byColumn(exported) {
		for i, field := range fields {
			want, _, ok := column.ParseDate([]byte(field), column.AnyOrder)
			if got, _, _ := column.ParseDate([]byte(byColumn(rows)[name][i]), column.AnyOrder); !ok || !got.Equal(want) {
				t.Errorf("%s: %v in Parquet, %v in CSV", name, got, want)
			}
		}
	}
}

func TestNumerics3KeepsItsParquetValues(t *testing.T) {
	tb, got := read(t, fixture(t, "typed.parquet"), Options{Numerics: numerics.V3})
	if _, broken := tb.Broken(); broken != 1 { // its binary fields are not text
		t.Errorf("%d malformed rows, want 1", broken)
	}
	if c := byColumn(got); c["tokyo"][0] != "2024-07-01 14:30:00" || c["clock"][1] != "1000000" {
		t.Errorf("tokyo is %q and clock %q", c["tokyo"], c["clock"])
	}
}

func TestACorruptArrowSchemaDoesNotPanic(t *testing.T) {
	text := fixture(t, "typed.parquet")
	f, err := parquet.OpenFile(strings.NewReader(text), int64(len(text)))
	if err != nil {
		t.Fatal(err)
	}
	metadata, _ := f.Lookup("ARROW:schema")
	schema := arrowSchemaOf(metadata)
	for i := range schema {
		schema[i] ^= 0xff
		schema.hints(0, 1) // any result is acceptable
		schema[i] ^= 0xff
		schema[:i].hints(6, 1)
	}
}

func TestACorruptParquetPageIsAnError(t *testing.T) {
	b := []byte(fixture(t, "typed.parquet"))
	b[3374] ^= 7 // makes the library panic
	if _, err := Read(t.Context(), bytes.NewReader(b), "", "", Options{}); err == nil || !strings.Contains(err.Error(), "the Parquet file is corrupt") {
		t.Errorf("got %v", err)
	}
}

func TestATimestampOfSparkHasItsTimeZone(t *testing.T) {
	write := instantWriter(1e9, time.FixedZone("", 9*3600))
	if got, want := string(write(nil, parquet.Int96Value(deprecated.Int96{25e7, 0, 2440589}))), "1970-01-02 09:00:00.25+09:00"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

package infer_test

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/data/table"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
)

// parquetOf returns a Parquet file with some rows, whose fields are separated by commas. The first is the header.
func parquetOf(rows ...string) string {
	var fields [][]string
	for _, row := range rows {
		fields = append(fields, strings.Split(row, ","))
	}
	return string(must(parquetfile.Encode(fields, 5000)))
}

func folderOf(t *testing.T, files map[string]string) string {
	dir := t.TempDir()
	for name, content := range files {
		write(filepath.Join(dir, name), content)
	}
	return dir
}

// scoresOf returns the header of the Parquet file of some predictions, and each column as JSON values.
func scoresOf(t *testing.T, run, path string, o infer.FileOptions) (header string, columns map[string][]string) {
	t.Helper()
	var file bytes.Buffer
	o.Parquet, o.ReuseBatches = &file, true
	for batch, err := range must(infer.Load("runs/"+run)).PredictFiles(t.Context(), []string{path}, o) {
		if err != nil {
			t.Fatal(err)
		}
		if errors.Is(batch[0].Err, infer.ErrUnreadable) {
			t.Fatal(batch[0].Err)
		}
	}
	scores := must(table.Read(t.Context(), &file, "", t.TempDir(), table.Options{JSONFields: true}))
	defer scores.Close()
	columns = map[string][]string{}
	for i := range scores.Len() {
		for k, field := range must(scores.Row(i, nil)) {
			name := scores.Columns()[k]
			columns[name] = append(columns[name], cmp.Or(string(field), "null"))
		}
	}
	return strings.Join(scores.Columns(), " "), columns
}

func TestKeptColumnsHaveTheirTypesAndBytes(t *testing.T) {
	t.Parallel()
	plain := parquetOf("rooms,town", "1,Ulm")
	with := func(id string) string { return parquetOf("id,rooms,town", id+",1,Ulm") }
	record := func(id string) string { return `{"rooms": 1, "town": "Ulm", "id": ` + id + "}\n" }
	for want, files := range map[string]map[string]string{
		`9007199254740993 7 null`: {"a.parquet": parquetOf("id,rooms,town", "9007199254740993,1,Ulm", "7,,", ",,")},
		`"-a\nb"`:                 {"a.parquet": with("-a\nb")},
		`null 7`:                  {"a.parquet": plain, "b.parquet": with("7")},
		`"7" "x"`:                 {"a.parquet": with("7"), "b.parquet": with("x")},
		`1 2 null`:                {"id=1/a.parquet": plain, "id=2/a.parquet": plain, "id=NULL/a.parquet": plain},
		`"01" "2"`:                {"id=01/a.parquet": plain, "id=2/a.parquet": plain},
		`"1969-03-02"`:            {"id=1969-03-02/a.csv": "rooms,town\n1,Ulm\n"},
		`"007" " a\nb" null`:      {"a.csv": "id,rooms,town\n007,1,Ulm\n\" a\nb\",1,Ulm\n,1,Ulm\n"},
		`"" null "a\nb" "1.234"`:  {"a.jsonl": record(`""`) + record("null") + record(`"a\nb"`) + record("1.234")},
	} {
		_, columns := scoresOf(t, "houses", folderOf(t, files), infer.FileOptions{Keep: []string{"id"}})
		if got := strings.Join(columns["id"], " "); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	piped := infer.FileOptions{Keep: []string{"id", "ROOMS"}, Stdin: strings.NewReader(with("7"))}
	if _, columns := scoresOf(t, "houses", "-", piped); columns["id"][0] != "7" || columns["ROOMS"][0] != "1" {
		t.Errorf("from standard input: got %v", columns)
	}
}

func TestAKeptPartitionHasTheTypeThatItsLogDeclares(t *testing.T) {
	t.Parallel()
	part := parquetOf("rooms,town", "1,Ulm")
	for _, c := range []struct{ declared, value, want string }{
		{"string", "10115", `"10115"`},
		{"string", "2026-03-01", `"2026-03-01"`},
		{"byte", "-7", "-7"},
		{"integer", "007", "7"},
		{"long", "9007199254740993", "9007199254740993"},
		{"double", "1.5E2", "150"},
		{"float", "0.25", "0.25"},
		{"boolean", "true", "true"},
		{"decimal(5,2)", "-1.5", "-1.5"},
		{"date", "1969-03-02", `"1969-03-02"`},
		{"timestamp", "2026-03-01 10:00:00.250000", `"2026-03-01 10:00:00.25+00:00"`},
		{"timestamp", "2026-03-01T11:00:00+01:00", `"2026-03-01 10:00:00+00:00"`},
		{"timestamp_ntz", "2026-03-01 10:00:00.000000", `"2026-03-01 10:00:00"`},
		{"binary", `\u0061\u0062`, `"ab"`},
		{"short", "", "null"},
		{"byte", "300", `"300"`},
		{"decimal(5,2)", "0.125", `"0.125"`},
	} {
		const fields = `{"fields": [{"name": "rooms"}, {"name": "town"}, {"name": "id", "type": %q}]}`
		schema := fmt.Sprintf(fields, c.declared)
		const log = `{"protocol": {"minReaderVersion": 1}}
			{"metaData": {"schemaString": %q, "partitionColumns": ["id"]}}
			{"add": {"path": "xY/a.parquet", "size": %d, "partitionValues": {"id": %q}}}`
		dir := folderOf(t, map[string]string{
			"xY/a.parquet": part, "_delta_log/00000000000000000000.json": fmt.Sprintf(log, schema, len(part), c.value),
		})
		for _, path := range []string{dir, filepath.Join(dir, "xY", "a.parquet")} {
			_, columns := scoresOf(t, "houses", path, infer.FileOptions{Keep: []string{"ID"}})
			if got := strings.Join(columns["ID"], " "); got != c.want {
				t.Errorf("%s %q in %s: got %s, want %s", c.declared, c.value, path, got, c.want)
			}
		}
	}
}

func TestEveryModelHasItsColumnsEvenWithoutRows(t *testing.T) {
	t.Parallel()
	const header = "file,rooms,town,photo,text"
	for run, want := range map[string]string{
		"houses":   "predicted_price",
		"kinds":    "predicted_class probability_flat probability_house",
		"homes":    "predicted_price predicted_kind probability_kind_flat probability_kind_house",
		"reviews":  "predicted_class probability_negative probability_positive",
		"counting": "predicted_text finish_reason",
	} {
		for n, file := range []string{parquetOf(header), parquetOf(header, "7,1,Ulm,photos/red/0.png,1 2")} {
			o := infer.FileOptions{Keep: []string{"file"}, ImageDir: ".", Column: "text"}
			o.Sampling.MaxTokens = 2
			got, columns := scoresOf(t, run, folderOf(t, map[string]string{"a.parquet": file}), o)
			hasRows := slices.Equal(columns["file"], []string{"7"}[:n]) && !slices.Contains(columns["sample"], "null")
			if got != "file_ sample line file "+want || !hasRows {
				t.Errorf("%s: got the columns %s with %v, want %d rows of %s", run, got, columns, n, want)
			}
		}
	}
}

// manyHouses returns a folder with so many rows. Every thousandth lacks its rooms.
func manyHouses(t *testing.T, n int) string {
	rows := []string{"id,rooms,town"}
	for i := range n {
		rooms := strconv.Itoa(1 + i%5)
		if i%1000 == 999 {
			rooms = ""
		}
		rows = append(rows, fmt.Sprintf("%d,%s,Ulm", i, rooms))
	}
	return folderOf(t, map[string]string{"a.parquet": parquetOf(rows...)})
}

func TestEachRowOfParquetHasItsOwnPrediction(t *testing.T) {
	t.Parallel()
	const n = 12000
	var done, total int
	o := infer.FileOptions{Keep: []string{"id"}, Progress: func(d, t int) { done, total = d, t }}
	_, columns := scoresOf(t, "kinds", manyHouses(t, n), o)
	if len(columns["id"]) != n || done != n || total != n {
		t.Fatalf("got %d rows, and the progress %d of %d", len(columns["id"]), done, total)
	}
	model := must(infer.Load("runs/kinds"))
	for i, got := range columns["probability_house"] {
		want := must(model.Predict(t.Context(), infer.Row{"rooms": 1 + i%5, "town": "Ulm"})).Values[0]
		isRight := got == "null"
		if i%1000 != 999 {
			isRight = float32(must(strconv.ParseFloat(got, 32))) == want
		}
		if !isRight || columns["id"][i] != strconv.Itoa(i) {
			t.Fatalf("row %d: got ID %s and %s, want %v", i, columns["id"][i], got, want)
		}
	}
}

func TestARowOfParquetAllocatesNothing(t *testing.T) {
	const n = 20000
	model, paths := must(infer.Load("runs/kinds")), []string{manyHouses(t, n)}
	o := infer.FileOptions{Keep: []string{"id", "town"}, Parquet: io.Discard}
	allocations := testing.AllocsPerRun(1, func() {
		for _, err := range model.PredictFiles(t.Context(), paths, o) {
			check(err)
		}
	})
	if allocations > n/2 {
		t.Errorf("got %v allocations for %d rows", allocations, n)
	}
}

func TestAFailedWriteEndsThePredictions(t *testing.T) {
	t.Parallel()
	r, w := io.Pipe()
	check(r.Close())
	var last error
	model := must(infer.Load("runs/kinds"))
	for _, err := range model.PredictFiles(t.Context(), []string{"houses.csv"}, infer.FileOptions{Parquet: w}) {
		last = err
	}
	if !errors.Is(last, io.ErrClosedPipe) {
		t.Errorf("got %v", last)
	}
}

func TestThePredictedLabelHasTheTypeOfTheClasses(t *testing.T) {
	t.Parallel()
	for i, c := range []struct{ low, high, want string }{
		{"-1", "9007199254740993", "-1 null 9007199254740993"},
		{"0.5", "2", "0.5 null 2"},
		{"False", "True", "false null true"},
		{"1", "more", ""},
	} {
		rows := "x,y\n" + strings.Repeat("-1.5,"+c.low+"\n1.5,"+c.high+"\n", 4)
		dir := folderOf(t, map[string]string{"old.csv": rows, "new.csv": "x\n-1.5\nbad\n1.5\n"})
		run := fmt.Sprint("labels", i, filepath.Base(filepath.Dir(dir)))
		trainRun(run, "data: {csv: {path: '"+filepath.Join(dir, "old.csv")+"', target: y}}\n"+
			"model: [dense: {units: 1, activation: sigmoid, kernel_initializer: zeros}]\nloss: binary_crossentropy\n")
		_, columns := scoresOf(t, run, filepath.Join(dir, "new.csv"), infer.FileOptions{})
		if got := strings.Join(columns["predicted_label"], " "); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

func TestIntegersWithNullsAreDeclaredToPandas(t *testing.T) {
	t.Parallel()
	var file bytes.Buffer
	rows := parquetOf("rooms,town", "1,Ulm")
	dir := folderOf(t, map[string]string{"day=1/id=7/a.parquet": rows, "day=1/id=NULL/a.parquet": rows})
	o := infer.FileOptions{Keep: []string{"id", "day"}, Parquet: &file}
	for _, err := range load("houses").PredictFiles(t.Context(), []string{dir}, o) {
		check(err)
	}
	want := []byte(`[{"field_name":"id","metadata":null,"name":"id","numpy_type":"Int64","pandas_type":"int64"}]`)
	encoded := regexp.MustCompile(`/////[\w+/]+`).Find(file.Bytes())
	arrow := must(base64.RawStdEncoding.AppendDecode(nil, encoded))
	if !bytes.Contains(file.Bytes(), want) || !bytes.Contains(arrow, want) {
		t.Errorf("the file or Arrow's schema lacks %s: %q", want, arrow)
	}
}

func TestBinaryKeysAreKeptWithOneMediaType(t *testing.T) {
	t.Parallel()
	type row struct {
		Key   []byte
		Rooms int
		Town  string
	}
	rows := []row{{[]byte{0, 1}, 1, "Ulm"}, {[]byte("\xffa"), 1, "Ulm"}, {[]byte("text"), 1, "Ulm"}}
	file := must(parquetfile.Of(rows))
	o := infer.FileOptions{Keep: []string{"Key"}, Stdin: bytes.NewReader(file)}
	var got []string
	for batch, err := range load("houses").PredictFiles(t.Context(), []string{"-"}, o) {
		check(err)
		for _, p := range batch {
			got = append(got, p.Kept...)
		}
	}
	const url = "data:application/octet-stream;base64,"
	if want := []string{url + "AAE=", url + "/2E=", "text"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

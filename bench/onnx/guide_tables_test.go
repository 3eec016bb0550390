package onnx

import (
	"encoding/csv"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/testtables"
)

// tableJob takes further fields of the data. All features change its prediction, since their weights are random.
const tableJob = `
data: {csv: {target: amount, ids: [user], id_bins: 512, missing: median, %s}}
model:
  - embedding: {input_dim: 512, output_dim: 2, inputs: ids}
  - flatten: {name: users}
  - concat: {inputs: [users, table]}
  - dense: {units: 1}
loss: mean_squared_error
optimizer: {sgd: {learning_rate: 0.0001}}
epochs: 1
`

func TestThePythonProgramAgreesWithPredictOnGeneratedTables(t *testing.T) {
	g := newGuide(t)
	const seed = 1
	t.Log("seed", seed)
	table := testtables.Generate(seed, 20)
	lines := [][]string{testtables.Header}
	for _, row := range table.Rows() {
		var fields []string
		for _, name := range testtables.Header {
			fields = append(fields, row[name])
		}
		lines = append(lines, fields)
	}
	for settings, storage := range map[string]testtables.Storage{
		"dates: parts, partitions: true, in_place: true": {Format: "parquet", Partitioned: true},
		"dates: days, log1p: [price]":                    {Format: "parquet"},
		"dates: days, normalize: asinh":                  {Format: "csv"},
		"dates: parts, indicator: true":                  {Format: "jsonl"},
		"dates: parts, partitions: true":                 {Format: "csv", Partitioned: true},
	} {
		t.Run(settings, func(t *testing.T) {
			data := table.Write(t, storage)
			job := fmt.Sprintf(tableJob, fmt.Sprintf("path: %q, ignore: [key], %s", data, settings))
			g.compare(t, map[string]string{"clicks.yaml": job, "new.csv": csvOf(t, lines)}, data, "clicks.yaml")
		})
	}
}

// spellings has the fields of some columns, separated by |: those in training, and further ones.
var spellings = []struct{ name, trained, others string }{
	{"user", "17|18|u1|-999", "17.0| 17|NA||-999.0|Unknown"},
	{"device", "smart phone|Smart Phone|tv|NA|A|a|größe", "SMART  PHONE.|ｔｖ|null|unknown||GRÖßE|a.|radio"},
	{"level", "-1|1|2|-1.0", "+1|2.00|-1.|-2|"},
	{"member", "yes|no|", "True|0|Nein|n/a"},
	{"price", "1,5 €|20,25 €|3 €|-999", "1.234,5|7|-999,0|?"},
	{"time", "2023-12-31T23:30:00+09:00|2024-03-05T01:00:00+09:00|",
		"2023-12-31T20:00:00Z|2024-02-04 03:00|2024-01-01|2031-07-20 12:00|1999-10-09"},
	{"profile", `{"a.b": 1, "taste": [0.5, 2], "pro": true}|{"a.b": 3, "taste": [1.125, 4], "pro": false}`,
		`{"taste": []}|{"a.b": 0, "taste": null}|`},
	{"amount", "0.5|1.5|4.25", "1"},
}

func TestThePythonProgramAgreesWithPredictOnSpellings(t *testing.T) {
	g := newGuide(t)
	const rows = 60
	trained, all := make([][]string, 1+rows), make([][]string, 1+rows)
	addColumn := func(lines [][]string, name, values string) {
		fields := append([]string{name}, slices.Repeat(strings.Split(values, "|"), rows)...)
		for i := range lines {
			lines[i] = append(lines[i], fields[i])
		}
	}
	for _, c := range spellings {
		addColumn(trained, c.name, c.trained)
		addColumn(all, c.name, c.trained+"|"+c.others)
	}
	const bounded = "trends: [time, price], cycles: {time: [hour, weekday, day, month]}"
	for _, times := range []string{"dates: parts", bounded} {
		t.Run(times, func(t *testing.T) {
			job := fmt.Sprintf(tableJob, "path: old.csv, names: [level], na_values: [-999, unknown], "+times)
			files := map[string]string{"clicks.yaml": job, "old.csv": csvOf(t, trained), "new.csv": csvOf(t, all)}
			g.compare(t, files, "new.csv", "clicks.yaml")
		})
	}
}

// The first job embeds the numbers around a category. Many amounts are 0, so that some predictions are at their floor.
func TestThePythonProgramAgreesWithPredictOnAFirstJob(t *testing.T) {
	g := newGuide(t)
	lines := [][]string{{"price", "device", "age", "amount"}}
	for i := range 400 {
		price, age := float64(i*37%101)/4, 18+i%53
		row := fmt.Sprint(price, " ", []string{"tv", "phone", "pc"}[i%3], " ", age, " ", max(0, price-12.3))
		lines = append(lines, strings.Fields(row))
	}
	unusual := append(slices.Clone(lines), []string{"-2e30", "tv", "5000", "0"}, []string{"-40", "pc", "30", "0"})
	files := map[string]string{"clicks.csv": csvOf(t, lines), "new.csv": csvOf(t, unusual)}
	g.compare(t, files, "new.csv", "clicks.csv", "--target", "amount", "--epochs", "5")
}

func csvOf(t *testing.T, lines [][]string) string {
	var text strings.Builder
	if err := csv.NewWriter(&text).WriteAll(lines); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

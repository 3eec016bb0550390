package main

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"math"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/format/cell"
	"github.com/dlnode/dlnode/internal/net/bucket/fakes3"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testtables"
)

// This file tests that a table means the same to every command, however it is stored and read. The tests of package
// onnx compare the export with predict on the same generated tables.

// tableJob takes the path of a table of package testtables, in_place, and the learning rate.
const tableJob = `data:
  csv: {path: %q, in_place: %v, partitions: true, target: amount, ignore: [key], ids: [user], id_bins: 512,
    dates: parts, missing: median}
model:
  - embedding: {input_dim: 512, output_dim: 2, sparse: true, inputs: ids}
  - flatten: {name: from_ids}
  - concat: {inputs: [from_ids, table]}
  - dense: {units: 1}
loss: mean_squared_error
optimizer: {adam: {learning_rate: %s}}
batch: {global: 512, microbatch: 128}
validation: {split: 0.05}
epochs: 1
`

// A tableSession runs commands as processes, which can read a bucket.
type tableSession struct {
	t      *testing.T
	dir    string
	env    []string
	bucket *fakes3.Server
}

func newTableSession(t *testing.T) *tableSession {
	s := &tableSession{t: t, dir: t.TempDir(), bucket: &fakes3.Server{Bucket: "logs"}}
	server := httptest.NewServer(s.bucket)
	t.Cleanup(server.Close)
	s.env = append(os.Environ(), "DLNODE_DATA="+t.TempDir(), "AWS_ENDPOINT_URL="+server.URL,
		"AWS_ACCESS_KEY_ID="+fakes3.Key, "AWS_SECRET_ACCESS_KEY=secret")
	return s
}

func (s *tableSession) run(args ...string) (stdout, stderr string) {
	s.t.Helper()
	var out, errs strings.Builder
	cmd := exec.CommandContext(s.t.Context(), "dlnode", args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = s.dir, s.env, &out, &errs
	if err := cmd.Run(); err != nil {
		s.t.Fatalf("dlnode %s: %v\n%s", strings.Join(args, " "), err, &errs)
	}
	return out.String(), errs.String()
}

// train runs a job, and returns all that it has printed.
func (s *tableSession) train(name, job string) string {
	s.t.Helper()
	out, errs := s.run("train", writeFile(s.t, s.dir, name+".yaml", job), "--threads", "1", "--http", "off")
	return out + errs
}

// A storedTable is one copy of a table, and a way to read it.
type storedTable struct {
	name, path string
	inPlace    bool
}

func (s *tableSession) store(table *testtables.Table) []storedTable {
	partitioned := testtables.Storage{Format: "parquet", Partitioned: true}
	for name, content := range table.Files(s.t, partitioned) {
		s.bucket.Add("later/"+name, content)
	}
	return []storedTable{
		{"bucket", "s3://logs/later/", true},
		{"partitions", table.Write(s.t, partitioned), false},
		{"sorted", table.Write(s.t, testtables.Storage{Format: "parquet"}), true},
		{"json", table.Write(s.t, testtables.Storage{Format: "jsonl"}), false},
		{"csv", table.Write(s.t, testtables.Storage{Format: "csv", Partitioned: true}), false},
	}
}

// laterTable returns rows that differ from those of training in three features.
func laterTable(seed uint64) *testtables.Table {
	table := testtables.Generate(seed, 10)
	for i, row := range table.Rows() {
		switch i % 7 {
		case 1:
			row["device"] = "watch"
		case 2:
			row["price"] = "4999.5"
		case 3:
			delete(row, "member")
		}
	}
	return table
}

// laterWarnings are the results of warningsIn for that table.
var laterWarnings = []string{"device: not seen", "member: missing", "price: far outside"}

var featureWarning = regexp.MustCompile(`(?im)warn.*?column (\w+): (?:.*?(not seen|missing|far outside))?`)

// warningsIn returns the column and the kind of each warning about a feature.
func warningsIn(output string) (all []string) {
	for _, found := range featureWarning.FindAllStringSubmatch(output, -1) {
		all = append(all, found[1]+": "+found[2])
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (s *tableSession) wantWarnings(command, output string) {
	s.t.Helper()
	if got := warningsIn(output); !slices.Equal(got, laterWarnings) {
		s.t.Errorf("%s warns of %q, want %q:\n%.3000s", command, got, laterWarnings, output)
	}
}

func TestATableIsTheSameForEveryCommand(t *testing.T) {
	t.Parallel()
	longtest.Only(t)
	const rowsBeyondSample = 5500 // in each part
	for seed := range uint64(3) {
		t.Log("seed", seed)
		s, isPartitioned, inPlace := newTableSession(t), seed != 1, seed != 2
		path := testtables.Generate(seed, rowsBeyondSample).
			Write(t, testtables.Storage{Format: "parquet", Partitioned: isPartitioned})
		if printed := s.train("model", fmt.Sprintf(tableJob, path, inPlace, "0.02")); warningsIn(printed) != nil {
			t.Errorf("the preprocessing does not fit its own table:\n%s", printed)
		}
		later := laterTable(seed + 100)
		want := s.inferRows(later.Rows())
		for _, stored := range s.store(later) {
			s.checkPredict(stored, later.Rows(), want)
			s.checkEval(stored, want)
			job := fmt.Sprintf(tableJob, stored.path, stored.inPlace, "0.001") + "weights: {from: runs/model}\n"
			s.wantWarnings("training on "+stored.name, s.train(stored.name, job))
		}
	}
}

// inferRows returns the prediction of package infer for each row, which must be close to its target.
func (s *tableSession) inferRows(rows []testtables.Row) (values []float32) {
	model, err := infer.Load(filepath.Join(s.dir, "runs", "model"))
	check(s.t, err)
	warnings := ""
	for _, fields := range rows {
		row := infer.Row{}
		for _, column := range testtables.Header {
			row[column] = fields[column]
		}
		p, err := model.Predict(s.t.Context(), row)
		check(s.t, err)
		values = append(values, p.Values[0])
		for _, w := range p.Warnings {
			warnings += "warning: " + w + "\n"
		}
		target, err := strconv.ParseFloat(fields["amount"], 64)
		check(s.t, err)
		if p.Warnings == nil && math.Abs(float64(p.Values[0])-target) > 2 { // a country adds 10, and promo 20
			s.t.Errorf("the prediction for %v is %v", fields, p.Values[0])
		}
	}
	s.wantWarnings("infer", warnings)
	return values
}

func (s *tableSession) checkPredict(stored storedTable, rows []testtables.Row, want []float32) {
	out, errs := s.run("predict", "runs/model", stored.path, "--csv", "--keep", "key,country")
	s.wantWarnings("predict on "+stored.name, errs)
	lines, err := csv.NewReader(strings.NewReader(out)).ReadAll()
	check(s.t, err)
	if len(lines) != 1+len(rows) {
		s.t.Fatalf("predict on %s gives %d lines for %d rows", stored.name, len(lines), len(rows))
	}
	for i, line := range lines[1:] {
		wanted := []string{rows[i]["key"], rows[i]["country"], cell.Real(want[i]).String()}
		if !slices.Equal(line[3:], wanted) {
			s.t.Fatalf("predict on %s gives %q, want %q", stored.name, line, wanted)
		}
	}
}

// checkEval compares the answers of eval, which have six digits and another order.
func (s *tableSession) checkEval(stored storedTable, want []float32) {
	const spec = "csv: {path: %q, in_place: %v, partitions: true, target: amount}"
	for i, on := range []string{stored.path, fmt.Sprintf(spec, stored.path, stored.inPlace)} {
		answers := filepath.Join(s.dir, fmt.Sprint(stored.name, i, ".jsonl"))
		out, errs := s.run("eval", "runs/model", "--on", on, "--answers", answers)
		s.wantWarnings("eval on "+on, out+errs)
		content, err := os.ReadFile(answers)
		check(s.t, err)
		var got []float64
		for line := range bytes.Lines(content) {
			var answer struct {
				Given float64 `json:"given,string"`
			}
			check(s.t, json.Unmarshal(line, &answer))
			got = append(got, answer.Given)
		}
		slices.Sort(got)
		isClose := func(a float64, b float32) bool { return math.Abs(a-float64(b)) <= 1e-5*max(1, math.Abs(a)) }
		if !slices.EqualFunc(got, slices.Sorted(slices.Values(want)), isClose) {
			s.t.Errorf("the %d answers of eval on %s differ from the %d of infer", len(got), on, len(want))
		}
	}
}

func TestATrialReadsATableAsTrainingDoes(t *testing.T) {
	t.Parallel()
	longtest.Only(t)
	s := newTableSession(t)
	for _, stored := range s.store(testtables.Generate(1, 20))[:2] {
		s.train(stored.name, fmt.Sprintf(tableJob, stored.path, stored.inPlace, "0.02"))
		search := fmt.Sprintf(tableJob, stored.path, stored.inPlace, "{choice: [0.02, 0.00001]}")
		search += "tune: {objective: val_loss, method: grid}\n"
		s.run("tune", writeFile(t, s.dir, "search.yaml", search), "--dir", "search-"+stored.name)
		want, _ := s.run("predict", "runs/"+stored.name, stored.path, "--csv")
		if got, _ := s.run("predict", "search-"+stored.name, stored.path, "--csv"); got != want {
			t.Errorf("%s: the best trial predicts\n%.300s\nand the run\n%.300s", stored.name, got, want)
		}
	}
}

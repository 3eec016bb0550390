package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/engine/inference"
)

// session runs commands in this process, in a temporary directory.
type session struct {
	t   *testing.T
	env []string
}

func newSession(t *testing.T) *session {
	return &session{t, []string{"DLNODE_DATA=" + t.TempDir()}}
}

// run runs a command that must succeed, and returns its output.
func (s *session) run(args ...string) string {
	s.t.Helper()
	var out, errs bytes.Buffer
	m := NewMain(strings.NewReader(""), &out, &errs, s.env)
	m.noCurves = true
	if code := m.Run(context.Background(), args); code != codeDone {
		s.t.Fatalf("dlnode %s: exit code %d\n%s", strings.Join(args, " "), code, errs.String())
	}
	return out.String()
}

// predictions returns the predictions for files, in the order of the output.
func (s *session) predictions(args ...string) (all []prediction) {
	s.t.Helper()
	dec := json.NewDecoder(strings.NewReader(s.run(append([]string{"predict", "--json"}, args...)...)))
	for dec.More() {
		var p prediction
		check(s.t, dec.Decode(&p))
		all = append(all, p)
	}
	return all
}

// UnmarshalJSON reads a float32, which is what the models of these tests predict.
func (v *outputValue) UnmarshalJSON(text []byte) error {
	var x float32
	err := json.Unmarshal(text, &x)
	*v = outputValue{value: float64(x)}
	return err
}

// outputs returns the outputs of a run's model for the samples of its dataset, by sample id.
func (s *session) outputs(dir, jobFile string) (all []prediction) {
	s.t.Helper()
	m := NewMain(nil, io.Discard, io.Discard, s.env)
	j, err := loadJob(jobFile)
	check(s.t, err)
	task, err := m.openTask(s.t.Context(), j, m.dataEnv())
	check(s.t, err)
	run, err := m.openRun(dir)
	check(s.t, err)
	params, err := task.LoadModel(run.Snapshot)
	check(s.t, err)
	byID := map[uint64][]float32{}
	x, y := make([]float32, task.Train.Info().InputLen()), make([]float32, task.Train.Info().Target)
	for _, d := range []dataset.Dataset{task.Train, task.Validation, task.Test} {
		for i := 0; d != nil && i < d.Len(); i++ {
			id, err := d.Read(i, x, y)
			check(s.t, err)
			byID[id], err = task.Predict(s.t.Context(), params, x)
			check(s.t, err)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		all = append(all, prediction{answer: answerOf(infer.Output{Values: byID[id]})})
	}
	return all
}

// job writes a job file and trains it.
func (s *session) job(text string) (run, jobFile string) {
	s.t.Helper()
	dir := s.t.TempDir()
	run, jobFile = filepath.Join(dir, "run"), filepath.Join(dir, "job.yaml")
	check(s.t, os.WriteFile(jobFile, []byte(text), 0o644))
	s.run("run", "--name", "n", "--log-level", "error", "--dir", run, jobFile)
	return run, jobFile
}

// same checks that the outputs for files and samples are bit-identical.
func (s *session) same(got, want []prediction) {
	s.t.Helper()
	if len(got) != len(want) || len(want) == 0 {
		s.t.Fatalf("%d predictions of %d samples", len(got), len(want))
	}
	for i := range want {
		if !slices.Equal(got[i].Output, want[i].Output) { // float32 in JSON round-trips exactly
			s.t.Errorf("%s: sample %d has %v, in the dataset %v", got[i].File, got[i].Sample, got[i].Output, want[i].Output)
		}
	}
}

// stripes returns a PNG of w×h pixels.
func stripes(w, h, seed int) []byte {
	img := image.NewNRGBA(image.Rect(0, 0, w, h))
	for i := range w * h {
		v := (i*i*7 + seed*31) % 251
		img.Set(i%w, i/w, color.NRGBA{uint8(v), uint8(255 - v), uint8(v * seed), 255})
	}
	var b bytes.Buffer
	if err := png.Encode(&b, img); err != nil {
		panic(err)
	}
	return b.Bytes()
}

func TestImageFilesArePreprocessedAsInTraining(t *testing.T) {
	t.Parallel()
	s := newSession(t)
	photos := t.TempDir()
	for i := range 24 {
		writeFile(t, photos, fmt.Sprintf("%s/%02d.png", []string{"lines", "dots"}[i%2], i), string(stripes(9+i, 30-i, i)))
	}
	run, jobFile := s.job(`name: photos
data: {image_folder: {path: ` + photos + `, size: [8, 10], color: gray}}
model: [flatten, {dense: {units: 2, activation: softmax}}]
loss: categorical_crossentropy
optimizer: {adam: {learning_rate: 0.1}}
batch: {global: 8, microbatch: 3}
validation: {split: 0.25}
`)
	want := s.outputs(run, jobFile)
	s.same(s.predictions(run, photos), want) // ids are in the order of names, and so is a directory
	files, err := filepath.Glob(filepath.Join(photos, "*", "*.png"))
	check(t, err)
	slices.Reverse(files)
	slices.Reverse(want)
	s.same(s.predictions(append([]string{run}, files...)...), want)
}

func TestTextFilesArePreprocessedAsInTraining(t *testing.T) {
	t.Parallel()
	s := newSession(t)
	reviews, words := t.TempDir(), strings.Fields("A good, bad BAD film; the best of films. Ünheard\r\nof!")
	for i := range 30 {
		var text strings.Builder
		for k := range 3 + i%5 {
			text.WriteString(words[(i*i+3*k)%len(words)] + " ")
		}
		part := []string{"train", "test"}[i/24]
		writeFile(t, reviews, fmt.Sprintf("%s/%s/%02d.txt", part, []string{"neg", "pos"}[i%2], i), text.String())
	}
	run, jobFile := s.job(`name: reviews
data: {text_folder: {path: ` + reviews + `, num_words: 9, maxlen: 5, oov_token: "<oov>"}}
model: [{embedding: {input_dim: 9, output_dim: 4}}, {lstm: {units: 3}}, {dense: {units: 1, activation: sigmoid}}]
loss: binary_crossentropy
optimizer: {adam: {learning_rate: 0.1}}
batch: {global: 8, microbatch: 2}
`)
	// In the dataset, the training texts have the first ids.
	s.same(s.predictions(run, filepath.Join(reviews, "train"), filepath.Join(reviews, "test")), s.outputs(run, jobFile))
}

func TestTableRowsArePreprocessedAsInTraining(t *testing.T) {
	t.Parallel()
	s := newSession(t)
	dir := t.TempDir()
	var rows, bare strings.Builder
	rows.WriteString("rooms,town,kind\n")
	bare.WriteString("town,id,rooms\n")
	for i := range 40 {
		town := []string{"Ulm", "Bonn", "\"Köln, Süd\""}[i%3]
		fmt.Fprintf(&rows, "%d.25,%s,%s\n", i*i%17, town, []string{"flat", "house"}[i/2%2])
		fmt.Fprintf(&bare, "%s,%d,%d.25\n", town, i, i*i%17)
	}
	writeFile(t, dir, "rows.csv", rows.String())
	writeFile(t, dir, "bare.csv", bare.String())
	run, jobFile := s.job(`name: houses
data: {csv: {path: ` + filepath.Join(dir, "rows.csv") + `, target: kind}}
model: [{dense: {units: 2, activation: softmax}}]
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: 0.1}}
batch: {global: 8, microbatch: 2}
`)
	want := s.outputs(run, jobFile)
	s.same(s.predictions(run, filepath.Join(dir, "rows.csv")), want)
	s.same(s.predictions(run, filepath.Join(dir, "bare.csv")), want) // without its target, in another order
}

func TestSeveralBatchesKeepTheOrderOfTheSamples(t *testing.T) {
	t.Parallel()
	s := newSession(t)
	dir := t.TempDir()
	run, _ := s.job(`name: many
data: {synthetic: {samples: 40, features: 2, classes: 2}}
model: [{dense: {units: 1, activation: sigmoid}}]
loss: binary_crossentropy
optimizer: adam
batch: {global: 8, microbatch: 2}
`)
	var rows strings.Builder
	const n = 2*inference.MaxBatchSamples + 3
	for i := range n {
		fmt.Fprintf(&rows, "[%d, %d]\n", i%7, i%11)
	}
	writeFile(t, dir, "rows.json", rows.String())
	got := s.predictions(run, filepath.Join(dir, "rows.json"))
	if len(got) != n {
		t.Fatalf("%d predictions of %d", len(got), n)
	}
	for i, p := range got {
		if p.Sample != i || !slices.Equal(p.Output, got[i%77].Output) {
			t.Fatalf("line %d is of sample %d: %v, want %v", i, p.Sample, p.Output, got[i%77].Output)
		}
	}
}

func TestPackageInferGivesTheNumbersOfTheCommand(t *testing.T) {
	t.Parallel()
	s := newSession(t)
	dir := t.TempDir()
	rows := "rooms,town,price\n"
	for i := range 40 {
		rows += fmt.Sprintf("%d.5,%s,%d\n", i%6, []string{"Ulm", "Bonn"}[i%2], 150000+40000*(i%6)+137*i)
	}
	writeFile(t, dir, "houses.csv", rows)
	writeFile(t, dir, "one.csv", "town,rooms\nBonn,3.5\n")
	run, _ := s.job(`name: houses
data: {csv: {path: ` + filepath.Join(dir, "houses.csv") + `, target: price}}
model: [{dense: {units: 1}}]
loss: mean_squared_error
optimizer: {adam: {learning_rate: 0.1}}
batch: {global: 8, microbatch: 2}
epochs: 10
`)
	want := s.predictions(run, filepath.Join(dir, "one.csv"))[0].Output[0].value
	if want < 250000 || want > 300000 {
		t.Fatalf("the command predicts %v, want a price near 273000", want)
	}
	model, err := infer.Load(run)
	check(t, err)
	for _, input := range []infer.Input{
		infer.Row{"rooms": 3.5, "town": "Bonn"}, infer.Row{"rooms": "3.5", "town": "Bonn", "price": nil}, infer.File(filepath.Join(dir, "one.csv")),
	} {
		if p, err := model.Predict(t.Context(), input); err != nil || float64(p.Values[0]) != want {
			t.Errorf("%v: got %v, %v, want %v", input, p.Values, err, want)
		}
	}
}

package family

import (
	"cmp"
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// recorded is an input with the outputs of the model's own library: see testdata/record.py.
type recorded struct {
	Text, Pair, Image string
	Y                 []float32
}

// checkFamily tests a tiny model in testdata. It must compute the recorded outputs from raw input, its export must have the same tensors
// as the published file, and that export must compute the same outputs again.
func checkFamily(t *testing.T, name string) {
	t.Helper()
	dir := filepath.Join("testdata", name)
	cases := readJSON[[]recorded](t, filepath.Join(dir, "want.json"))
	m, snap := checkOutputs(t, dir, cases...)
	if slices.ContainsFunc(m.Dropped, func(name string) bool { return !strings.HasPrefix(name, "model.visual.") }) {
		t.Errorf("dropped tensors: %v", m.Dropped)
	}
	maths, err := job.Restore(snap.Job)
	must(t, err)
	data, err := dataset.DecodePreprocessing(snap.Data)
	must(t, err)
	exported := t.TempDir()
	_, err = (&Run{Origin: m.Origin, Job: maths, Preprocessing: data, Weights: snap.Model}).Export(exported)
	must(t, err)
	want, got := readTensors(t, dir), readTensors(t, exported)
	for _, row := range m.Tensors {
		a, _ := checkpoint.Find(want, row.source())
		b, ok := checkpoint.Find(got, row.Name)
		if !ok || !slices.Equal(a.Shape, b.Shape) || len(row.Ours) > 0 && !slices.Equal(a.Data, b.Data) {
			t.Errorf("%s: the exported tensor (shape %v) differs from the published one (shape %v)", row.Name, b.Shape, a.Shape)
		}
	}
	checkOutputs(t, exported, cases...)
}

// checkOutputs loads the model in a directory as it was published, and compares its outputs with the recorded ones.
func checkOutputs(t *testing.T, dir string, cases ...recorded) (*Model, *checkpoint.Snapshot) {
	t.Helper()
	m, err := Open(dir, Options{})
	must(t, err)
	snap, err := m.Snapshot(filepath.Join(dir, weightsFile))
	must(t, err)
	snap = snap.Widened()
	for _, c := range cases {
		x, shape := c.input(t, m)
		net, err := Build(m.Layers, shape)
		must(t, err)
		var params []float32
		for _, tensor := range snap.Model {
			params = append(params, tensor.Data...)
		}
		y := net.NewPredictionWorkspace(1).Forward(params, &nn.Batch{N: 1, X: x}, nn.Key{}, false)
		if m.Head == Language {
			y = y[len(y)-len(y)/len(x):]
		}
		if m.Normalize {
			normalize(y)
		}
		y = y[:min(len(y), cmp.Or(m.Dim, len(y)))]
		tolerance := 2e-5 * float64(max(slices.Max(c.Y), -slices.Min(c.Y)))
		if !slices.EqualFunc(y, c.Y, func(a, b float32) bool { return math.Abs(float64(a-b)) <= tolerance }) {
			t.Errorf("%s: %q %q %s:\n got %v\nwant %v", dir, c.Text, c.Pair, c.Image, y, c.Y)
		}
	}
	return m, snap
}

// input preprocesses the raw input.
func (c recorded) input(t *testing.T, m *Model) (x []float32, shape []int) {
	t.Helper()
	p := m.Preprocessing
	x = make([]float32, p.InputLen())
	switch {
	case m.Head == Language:
		x = nil
		for _, id := range p.Preprocess.Windows.Tokenizer.Encode(nil, c.Text, true) {
			x = append(x, float32(id))
		}
		return x, []int{len(x)}
	case c.Image != "":
		file, err := os.ReadFile(filepath.Join("testdata", c.Image))
		must(t, err)
		must(t, p.Image(file, x))
	case c.Pair != "":
		table, err := p.OfColumns([]string{"a", "b"}, 0)
		must(t, err)
		must(t, table.Preprocess.Table.Encode(func(name string) string { return map[string]string{"a": c.Text, "b": c.Pair}[name] }, x))
	default:
		p.Text(c.Text, x)
	}
	return x, p.Input
}

func normalize(y []float32) {
	sum := 0.0
	for _, v := range y {
		sum += float64(v) * float64(v)
	}
	for i := range y {
		y[i] /= float32(math.Sqrt(sum))
	}
}

// changed returns a copy of a tiny model in which one file has the values of a JSON object. A null removes its key.
func changed(t *testing.T, name, file, object string) string {
	t.Helper()
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(filepath.Join("testdata", name))))
	var edits map[string]any
	must(t, json.Unmarshal([]byte(object), &edits))
	content, _ := os.ReadFile(filepath.Join(dir, file)) // it may be a new file
	text, err := edited(cmp.Or(string(content), "{}"), edits)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o644))
	return dir
}

// checkRejects tests that a tiny model is rejected if one file has the values of a JSON object, with an error that names each of them.
func checkRejects(t *testing.T, name, file, object string) {
	t.Helper()
	_, err := Open(changed(t, name, file, object), Options{})
	var keys map[string]any
	must(t, json.Unmarshal([]byte(object), &keys))
	for key := range keys {
		if err == nil || !strings.Contains(err.Error(), file+": "+key) {
			t.Errorf("%s: %s: got error %v, want one about %s", name, object, err, key)
		}
	}
}

func readTensors(t *testing.T, dir string) (all []checkpoint.Tensor) {
	t.Helper()
	must(t, withFile(filepath.Join(dir, weightsFile), func(f tensorFile) error {
		for _, tensor := range f.Tensors() {
			x, err := f.Read(tensor)
			must(t, err)
			all = append(all, checkpoint.Tensor{Name: tensor.Name, Shape: tensor.Shape, Data: x})
		}
		return nil
	}))
	return all
}

func readJSON[T any](t *testing.T, path string) (v T) {
	t.Helper()
	content, err := os.ReadFile(path)
	must(t, err)
	must(t, json.Unmarshal(content, &v))
	return v
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

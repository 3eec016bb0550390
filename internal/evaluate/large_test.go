package evaluate

import (
	"math"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// largeRun returns a model of the characters in a file, with more than 2³¹ parameters. Nearly all are position embeddings, which cost no
// time, and all tensors share the same zeros.
func largeRun(t *testing.T, path string, env dataset.Env) *run.Run {
	j, err := job.Parse("job.yaml", []byte(`
data: {corpus: {path: '`+path+`', sequence_length: 2}}
model:
  - embedding: {input_dim: 2, output_dim: 256}`+strings.Repeat(`
  - position_embedding: {sequence_length: 65536}`, 128)+`
  - dense: {units: 2, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: adam
batch: {global: 1, microbatch: 1}
epochs: 1
`))
	must(t, err)
	data, _, err := task.OpenData(t.Context(), j, env)
	must(t, err)
	defer dataset.Close(data)
	spec, err := j.Network()
	must(t, err)
	spec.Frozen = true
	m, err := nn.Build(spec, []int{2}, nn.Target{Len: 2, Classes: 2, Sequence: true})
	must(t, err)
	if m.NumParams() <= math.MaxInt32 {
		t.Fatalf("the model has only %d parameters", m.NumParams())
	}
	snap := &checkpoint.Snapshot{Job: j.Canonical(), Data: dataset.PreprocessingOf(data.Info()).Encode()}
	zeros := make([]float32, 256*65536)
	for _, x := range m.Tensors() {
		snap.Model = append(snap.Model, checkpoint.Tensor{Name: x.Name, Shape: x.Shape, Data: zeros[:x.Len]})
	}
	return &run.Run{Snapshot: snap}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// It measures the allocations of the process, so it is not parallel.
func TestAModelThatIsTooLargeToTrainIsEvaluatedAndGenerates(t *testing.T) {
	path, env := filepath.Join(t.TempDir(), "text.txt"), dataset.Env{CacheDir: t.TempDir()}
	must(t, os.WriteFile(path, []byte("abbaabab"), 0o644))
	large := largeRun(t, path, env)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	e := &evaluation{Request: Request{Model: large, Data: Data{Path: path}, Loader: run.Loader{Env: env}, Metrics: true}}
	defer e.close()
	must(t, e.open(t.Context()))
	must(t, e.addMetrics(t.Context()))
	if loss := float64(e.result.Values[0].Value); math.Abs(loss-math.Ln2) > 1e-6 {
		t.Errorf("the loss is %v, want ln 2", loss)
	}
	p, requests := e.set.predictor(), []inference.Request{{Prompt: []int32{1}, MaxTokens: 3}}
	answers, err := inference.CompleteAll(t.Context(), p, requests, inference.Sampling{}, nil)
	if err != nil || len(answers[0].Tokens) != 3 {
		t.Errorf("generated %v, %v", answers, err)
	}
	runtime.ReadMemStats(&after)
	if bytes := after.TotalAlloc - before.TotalAlloc; bytes > 256<<20 {
		t.Errorf("allocated %d MB", bytes>>20)
	}
}

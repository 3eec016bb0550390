package onnx_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/interop/onnx"
	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/job"
)

func TestATableWithTextsAndLabelsIsExportedWithItsPreprocessing(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	must(os.WriteFile(filepath.Join(dir, "a.csv"), []byte("text,n,tags\nred car,1,p;q\nblue,3,q\n"), 0o644))
	j, err := job.Parse("job.yaml", []byte(`data: {csv: {path: a.csv, target: tags, multi_label: ";", texts: [text]}}
model:
  - embedding: {input_dim: 5, output_dim: 2, inputs: [text]}
  - global_average_pooling1d: {name: words}
  - concatenate: {inputs: [words, table]}
  - dense: {units: 2, activation: sigmoid}
loss: binary_crossentropy`))
	must(err)
	data, _, err := task.OpenData(t.Context(), j, dataset.Env{Dir: dir, CacheDir: dir})
	must(err)
	defer dataset.Close(data)
	built, err := step.NewTask(j, data, nil)
	must(err)
	snap := step.Snapshot(built, built.Start())
	model, err := onnx.Export(snap, onnx.Options{})
	must(err)
	in := model.Inputs
	if got, want := fmt.Sprintln(in[0].Type, in[0].Shape, in[1].Type, in[1].Shape, model.Outputs[0].Classes), "int64 [2] float64 [1] [p q]\n"; got != want {
		t.Errorf("inputs and labels: %q, want %q", got, want)
	}

	content, err := model.Encode()
	must(err)
	must(os.WriteFile(filepath.Join(dir, "a.onnx"), content, 0o644))
	f, err := weights.Open(filepath.Join(dir, "a.onnx"))
	must(err)
	defer f.Close()
	metadata, err := f.Metadata()
	must(err)
	if metadata[weights.PreprocessingKey] != string(snap.Data) || metadata["text"][0] != '{' {
		t.Errorf("the metadata lacks the preprocessing or the vocabulary: %q", metadata)
	}
}

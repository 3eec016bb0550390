// Package onnx exports models with random weights, and compares what ONNX Runtime and dlnode compute with them.
//
// The models are one for each kind and option of a layer, whole jobs of the tests, the examples, and one on a table with categorical
// columns and missing values.
package onnx

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/dlnode/dlnode/internal/interop/onnx"
)

var (
	python  = flag.String("python", "", "`interpreter` with onnx, onnxruntime and xxhash; without one, the test is skipped")
	opset   = flag.Int("opset", onnx.DefaultOpset, "version of ONNX' operators")
	samples = flag.Int("samples", 200, "number of samples for each model")
)

// A subtest exports a model. peer.py then runs all that were exported, and prints their differences.
func TestONNXRuntimeComputesTheSameOutputs(t *testing.T) {
	if *python == "" {
		t.Skip("needs -python")
	}
	all, err := models()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.ArtifactDir()
	for _, m := range all {
		t.Run(m.name, func(t *testing.T) {
			if err := write(t.Context(), filepath.Join(dir, m.name), m); err != nil {
				t.Fatal(err)
			}
		})
	}
	cmd := exec.CommandContext(t.Context(), *python, "peer.py", dir)
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
}

// write writes what peer.py needs to compare a model: PATH.onnx, the inputs and the outputs of dlnode as bytes, and their types
// and shapes.
func write(ctx context.Context, path string, m model) error {
	snap, err := m.snapshot()
	if err != nil {
		return err
	}
	exported, err := onnx.Export(snap, onnx.Options{Opset: *opset, Input: m.input})
	if err != nil {
		return err
	}
	file, err := exported.Encode()
	if err != nil {
		return err
	}
	raw, want, err := m.compute(ctx, snap, *samples)
	if err != nil {
		return err
	}
	outputs := exported.Outputs[0].Shape
	if len(exported.Outputs) > 1 {
		outputs = []int{len(want) / *samples} // side by side
	}
	var inputs []map[string]any
	for i, in := range exported.Inputs {
		inputs = append(inputs, map[string]any{"name": in.Name, "type": in.Type, "shape": append([]int{*samples}, in.Shape...)})
		if err := os.WriteFile(fmt.Sprintf("%s.in%d", path, i), numbers(raw[i], in.Type), 0o644); err != nil {
			return err
		}
	}
	about, err := json.Marshal(map[string]any{"inputs": inputs, "outputs": outputs})
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(path+".onnx", file, 0o644),
		os.WriteFile(path+".out", numbers(want, "float32"), 0o644),
		os.WriteFile(path+".json", about, 0o644),
	)
}

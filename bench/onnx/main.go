// Command onnx exports models with random weights, and compares what ONNX Runtime and dlnode compute with them.
//
//	go run ./onnx -python PYTHON
//
// The models are one for each kind and option of a layer, whole jobs of the tests, the examples, and one on a table with names
// and missing values. Python needs onnx and onnxruntime.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"

	"github.com/dlnode/dlnode/exchange/onnx"
)

type options struct {
	python  string
	opset   int
	samples int
	models  string
	keep    string
}

func main() {
	var o options
	flag.StringVar(&o.python, "python", "python3", "Python interpreter for peer.py")
	flag.IntVar(&o.opset, "opset", onnx.DefaultOpset, "version of ONNX' operators")
	flag.IntVar(&o.samples, "samples", 200, "number of samples for each model")
	flag.StringVar(&o.models, "models", "", "regular expression of the models' names; all by default")
	flag.StringVar(&o.keep, "keep", "", "`directory` that keeps the files")
	flag.Parse()
	if err := run(context.Background(), o); err != nil {
		fmt.Fprintln(os.Stderr, "onnx:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) (err error) {
	wanted, err := regexp.Compile(o.models)
	if err != nil {
		return err
	}
	dir := o.keep
	if dir == "" {
		if dir, err = os.MkdirTemp("", "dlnode-onnx-"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	}
	all, err := models()
	if err != nil {
		return err
	}
	for _, m := range all {
		if !wanted.MatchString(m.name) {
			continue
		}
		if err := write(ctx, o, filepath.Join(dir, m.name), m); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
	}
	cmd := exec.CommandContext(ctx, o.python, filepath.Join("onnx", "peer.py"), dir)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

// write writes what peer.py needs to compare a model: PATH.onnx, the inputs and the outputs of dlnode as bytes, and their types
// and shapes.
func write(ctx context.Context, o options, path string, m model) error {
	snap, err := m.snapshot()
	if err != nil {
		return err
	}
	exported, err := onnx.Export(snap, onnx.Options{Opset: o.opset, Input: m.input})
	if err != nil {
		return err
	}
	file, err := exported.Encode()
	if err != nil {
		return err
	}
	raw, want, err := m.compute(ctx, snap, o.samples)
	if err != nil {
		return err
	}
	outputs := exported.Outputs[0].Shape
	if len(exported.Outputs) > 1 {
		outputs = []int{len(want) / o.samples} // side by side
	}
	var inputs []map[string]any
	for i, in := range exported.Inputs {
		inputs = append(inputs, map[string]any{"name": in.Name, "type": in.Type, "shape": append([]int{o.samples}, in.Shape...)})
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

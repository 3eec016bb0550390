// Command imported imports models of torchvision, and compares outputs and gradients with PyTorch's.
//
//	go run ./onnx/imported -python PYTHON
//
// Python needs torch, torchvision, onnx and onnxscript.
//
// The argument of a relu may be 0 but for rounding, and then be above it on one side only. That changes the gradient of all layers
// before it by up to 0.02, and happens in some networks, such as densenet121 and resnext50_32x4d.
package main

import (
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/exchange/onnx"
	"github.com/dlnode/dlnode/nn"
)

// limit is the greatest difference, in parts of the greatest value.
const limit = 1e-4

func main() {
	python := flag.String("python", "python3", "Python interpreter for models.py")
	keep := flag.String("keep", "", "`directory` that keeps the files, and is used as it is if it has some")
	names := flag.String("models", "resnet18,mobilenet_v3_small,efficientnet_b0,convnext_tiny,enlarging,sequences", "`names` in torchvision.models, or in models.py")
	flag.Parse()
	if err := run(*python, *keep, strings.Split(*names, ",")); err != nil {
		fmt.Fprintln(os.Stderr, "imported:", err)
		os.Exit(1)
	}
}

func run(python, dir string, names []string) (err error) {
	if dir == "" {
		if dir, err = os.MkdirTemp("", "dlnode-imported-"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	}
	missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name+".loss"))
		return err == nil
	})
	if len(missing) > 0 {
		cmd := exec.Command(python, append([]string{filepath.Join("onnx", "imported", "models.py"), dir}, missing...)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("models.py: %w\n%s", err, out)
		}
	}
	fmt.Print("| model | layers | outputs | loss in training | gradient |\n|---|---|---|---|---|\n")
	var bad []string
	for _, name := range names {
		d, layers, err := compare(filepath.Join(dir, name))
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		fmt.Printf("| %s | %d | %.1e | %.1e | %.1e |\n", name, layers, d[0], d[1], d[2])
		if !(slices.Max(d[:]) <= limit) {
			bad = append(bad, name)
		}
	}
	if len(bad) > 0 {
		return fmt.Errorf("these differ by more than %v: %s", limit, strings.Join(bad, ", "))
	}
	return nil
}

// compare returns the differences of outputs, of the loss in training and of its gradient.
func compare(path string) (d [3]float64, layers int, err error) {
	want := floats(path + ".out")
	m, err := imported(path+".onnx", "mean_squared_error") // which leaves the end as it is
	if err != nil {
		return d, 0, err
	}
	const n = 2
	w, params, err := workspace(m, nn.Target{Len: len(want) / n}, n)
	if err != nil {
		return d, 0, err
	}
	d[0] = difference(want, w.Forward(params, &nn.Batch{N: n, X: floats(path + ".x")}, nn.Key{}, false))
	d[1], d[2], err = compareTraining(path, nn.Target{Len: 1, Classes: len(want) / n})
	return d, len(m.Layers), err
}

func compareTraining(path string, target nn.Target) (loss, gradient float64, err error) {
	m, err := imported(path+".train.onnx", "sparse_categorical_crossentropy")
	if err != nil {
		return 0, 0, err
	}
	theirs, err := imported(path+".gradient.onnx", "sparse_categorical_crossentropy")
	if err != nil {
		return 0, 0, err
	}
	labels := floats(path + ".labels")
	n := len(labels)
	w, params, err := workspace(m, target, n)
	if err != nil {
		return 0, 0, err
	}
	grads := make([]float32, len(params))
	w.Forward(params, &nn.Batch{N: n, X: floats(path + ".small"), Y: labels, IDs: make([]uint64, n)}, nn.Key{}, true)
	var sum float64
	for _, v := range w.Losses() {
		sum += v
	}
	w.Backward(params, grads, nil)
	gradient, err = gradientDifference(m, theirs, target, grads)
	return difference(floats(path+".loss"), []float32{float32(sum)}), gradient, err
}

// gradientDifference returns the greatest difference between the gradients of a tensor, as the length of the difference divided by
// that of the gradient. A gradient may be 0 but for rounding, as that of an offset that a normalization removes: it is compared with
// a thousandth of the whole one.
func gradientDifference(m, theirs *onnx.Imported, target nn.Target, grads []float32) (most float64, err error) {
	network, err := nn.Build(nn.Spec{Layers: m.Layers, Loss: m.Loss}, m.Input, target)
	if err != nil {
		return 0, err
	}
	norm := func(x []float32) (sum float64) {
		for _, v := range x {
			sum += float64(v) * float64(v)
		}
		return math.Sqrt(sum)
	}
	whole := norm(grads)
	for _, t := range network.Tensors() {
		if t.Use != nn.Weight {
			continue
		}
		want, _ := checkpoint.Find(theirs.Weights, t.Name)
		off := slices.Clone(grads[t.Off : t.Off+t.Len])
		for i, v := range want.Data {
			off[i] -= v
		}
		if d := norm(off) / max(norm(want.Data), whole/1000); !(d <= most) {
			most = d
		}
	}
	return most, nil
}

func imported(path, loss string) (*onnx.Imported, error) {
	file, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return onnx.Import(file, os.DirFS(filepath.Dir(path)), onnx.ImportOptions{Loss: loss})
}

// workspace returns a workspace for n samples, and the weights of a model.
func workspace(m *onnx.Imported, target nn.Target, n int) (*nn.Workspace, []float32, error) {
	network, err := nn.Build(nn.Spec{Layers: m.Layers, Loss: m.Loss}, m.Input, target)
	if err != nil {
		return nil, nil, err
	}
	params := make([]float32, network.NumParams())
	for _, t := range network.Tensors() {
		w, _ := checkpoint.Find(m.Weights, t.Name)
		copy(params[t.Off:t.Off+t.Len], w.Data)
	}
	return network.NewWorkspace(n), params, nil
}

// difference returns the greatest difference, divided by the greatest value.
func difference(want, got []float32) float64 {
	if len(want) != len(got) {
		return math.Inf(1)
	}
	var most, scale float64
	for i, v := range want {
		most, scale = max(most, math.Abs(float64(v-got[i]))), max(scale, math.Abs(float64(v)))
	}
	return most / scale
}

// floats reads a file of float32. A missing one has none, which differs from everything.
func floats(path string) []float32 {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	out := make([]float32, len(b)/4)
	for i := range out {
		out[i] = math.Float32frombits(binary.LittleEndian.Uint32(b[4*i:]))
	}
	return out
}

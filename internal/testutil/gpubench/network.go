package main

import (
	"compress/gzip"
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/traced"
	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/job"
)

var networks = []string{"resnet18", "mobilenet_v2", "encoder", "lstm", "resnet50", "gpt"}

//go:embed testdata
var stored embed.FS

// A network is a job like those of dlnode.torch. Its task has no initial state.
type network struct {
	name string
	file *program.File
	task *step.Task

	dir  string
	data dataset.Dataset
}

func readStored(name string) ([]byte, error) {
	file, err := stored.Open("testdata/" + name + ".json.gz")
	if err != nil {
		return nil, err
	}
	text, err := gzip.NewReader(file)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(text)
}

// openNetwork divides the batch of a network by default, or not at all.
func openNetwork(ctx context.Context, name string, isWhole bool) (_ *network, err error) {
	n := &network{name: name}
	text, err := readStored(name)
	if err != nil {
		return nil, err
	}
	if n.file, err = program.Read(text); err != nil {
		return nil, err
	}
	if n.dir, err = os.MkdirTemp("", "gpubench"); err != nil {
		return nil, err
	}
	j, err := n.writeJob(isWhole)
	if err == nil {
		n.data, _, err = dataset.Open(ctx, j.Data.(dataset.Spec), dataset.Env{Dir: n.dir})
	}
	if err == nil {
		n.task, err = step.NewTask(j, n.data, nil)
	}
	if err != nil {
		return nil, errors.Join(err, n.close())
	}
	return n, nil
}

func (n *network) close() error { return errors.Join(dataset.Close(n.data), os.RemoveAll(n.dir)) }

func (n *network) writeJob(isWhole bool) (*job.Job, error) {
	divided, err := traced.Divided(n.file)
	if err != nil {
		return nil, err
	}
	steps, err := traced.Encode(n.file)
	if err != nil {
		return nil, err
	}
	samples, width := divided.BatchSize, 0
	microbatch, _ := divided.DefaultMicrobatch()
	if isWhole {
		microbatch = samples
	}
	for _, shape := range divided.Batch {
		width += (shape.Len() + samples - 1) / samples
	}
	text := fmt.Appendf(nil, `
name: %s
definitions: keras
data: {arrays: {path: ., inputs: [{name: example}]}}
weights: {from: unused.safetensors}
program: {steps: %s}
batch: {global: %d, microbatch: %d}
feed: {training: true, largest_batch: %[3]d}
epochs: 1
`, n.name, steps, samples, microbatch)
	example := append(ndarray.Float32NPYHeader(samples, width), make([]byte, 4*samples*width)...)
	path, examplePath := filepath.Join(n.dir, "job.yaml"), filepath.Join(n.dir, "example.npy")
	err = errors.Join(os.WriteFile(path, text, 0o600), os.WriteFile(examplePath, example, 0o600))
	if err != nil {
		return nil, err
	}
	return job.Load(path)
}

// An input has the elements of a small tensor, or the range of those of a large one.
type input struct {
	Values    []float64
	Low, High float64
}

func (in input) draw(shape program.Shape, seed int) program.Tensor {
	r := rand.New(rand.NewPCG(uint64(seed), 0))
	if in.Values == nil && shape.Type == program.Float32 {
		t := program.NewTensor(shape)
		for i, elements := 0, program.Elements[float32](t); i < len(elements); i++ {
			elements[i] = float32(in.Low + float64((in.High-in.Low)*r.Float64()))
		}
		return t
	}
	for len(in.Values) < shape.Len() {
		in.Values = append(in.Values, in.Low+float64(r.IntN(int(in.High-in.Low)+1)))
	}
	return program.TensorFrom(shape, in.Values...)
}

// start returns the task with a random initial state, and a feed that repeats a random batch so often.
func (n *network) start(steps int) (*step.Task, step.Feed, error) {
	text, err := readStored(n.name + ".inputs")
	if err != nil {
		return nil, nil, err
	}
	var inputs []input
	if err := json.Unmarshal(text, &inputs); err != nil {
		return nil, nil, err
	}
	tensors := make([]program.Tensor, len(inputs))
	for i, shape := range n.file.Steps[0].Function.Inputs {
		tensors[i] = inputs[i].draw(shape, i)
	}
	variables, batch := tensors[:len(n.file.State)], tensors[len(n.file.State):]

	state := step.NewState(n.task)
	n.task.Program.Store(traced.State{Weights: state.Params(), Others: state.Slots()[0]}, variables)
	first := step.Snapshot(n.task, state)
	first.Model = n.task.ModelTensors(state.Params())
	task, err := n.task.WithStart(first)
	if err != nil {
		return nil, nil, err
	}

	parts := [][]byte{batches.Header{End: uint64(steps), HasTensors: true}.Encode()}
	var hash batches.Hash
	for range steps {
		var encoded []byte
		label := batches.Label{Samples: n.file.Steps[0].BatchSize}
		encoded, hash = batches.EncodeTensors(hash, label, task.Plan.Micro, batch...)
		parts = append(parts, encoded)
	}
	block, err := batches.Decode(slices.Concat(parts...), task.FeedLayout())
	return task, func(number uint64) (*batches.Batch, error) { return block.Batch(number), nil }, err
}

func (n *network) String() string {
	return fmt.Sprintf("%s in %d microbatches", n.name, n.task.Program.Main.Microbatches())
}

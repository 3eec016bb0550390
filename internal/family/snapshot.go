package family

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// Snapshot returns a checkpoint of the model with the weights in a file, for inference. 16-bit and quantized weights
// keep their type. It sets Dropped.
func (m *Model) Snapshot(weightsPath string) (*checkpoint.Snapshot, error) {
	net, err := m.matchAll(weightsPath)
	if err != nil {
		return nil, err
	}
	all := map[string]bool{}
	for _, t := range net.Tensors() {
		all[t.Name] = true
	}
	model, err := (&Plan{Filled: all, table: m.Tensors, net: net}).Load(weightsPath, all)
	if err != nil {
		return nil, err
	}
	j := job.Default()
	j.Model = sections(m.Layers)
	j.Batch = job.Batch{Global: 8, Microbatch: 8}
	task := recipe.OfLoss(m.Loss)
	switch m.Head {
	case Embedding:
		task = recipe.Regression
	case Language:
		task = recipe.Corpus
		j.Batch.Microbatch = 1 // the logits of one full context can take gigabytes
	}
	j.Loss, j.Metrics = task.Objective()
	return &checkpoint.Snapshot{Job: j.Canonical(), Data: m.Preprocessing.Encode(), Model: model}, nil
}

// Load returns the model's network for a short input, and its parameters from a weights file. They are the same for every input size.
func (m *Model) Load(weightsPath string) (net *nn.Model, params []float32, err error) {
	if net, err = m.matchAll(weightsPath); err != nil {
		return nil, nil, err
	}
	params = make([]float32, net.NumParams())
	return net, params, withFile(weightsPath, func(f tensorFile) error { return read(f, m.Tensors, tensorsOf(net, params)) })
}

// matchAll returns the model's network for a short input, after checking that a weights file has all of its tensors.
func (m *Model) matchAll(weightsPath string) (*nn.Model, error) {
	net, err := Build(m.Layers, shortInput(m.Preprocessing))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", ConfigFile, err)
	}
	return net, withFile(weightsPath, func(f tensorFile) error {
		if err := m.match(f); err != nil {
			return err
		}
		if i := slices.IndexFunc(m.Tensors, func(t Tensor) bool { return t.Shape == nil }); i >= 0 {
			return fmt.Errorf("the tensor %s of the head is missing", m.Tensors[i].Name)
		}
		return checkShapes(m.Tensors, net)
	})
}

// matchBackbone checks that a weights file has the tensors of the model, except for those of a head that may be new.
func (m *Model) matchBackbone(weightsPath string) error {
	layers := slices.Clone(m.Layers)
	if top, ok := layers[len(layers)-1].(*nn.Dense); ok && top.Name == OutputLayer {
		placeholder := *top
		placeholder.Units = 2 // the data will decide
		layers[len(layers)-1] = &placeholder
	}
	net, invalid := Build(layers, shortInput(m.Preprocessing))
	return withFile(weightsPath, func(f tensorFile) error {
		if err := m.match(f); err != nil || invalid != nil { // invalid layers are reported with the job
			return err
		}
		return checkShapes(slices.DeleteFunc(slices.Clone(m.Tensors), func(t Tensor) bool { return t.Head }), net)
	})
}

// Build returns the network of some layers for inference.
func Build(layers []nn.LayerSpec, input []int) (*nn.Model, error) {
	return build(nn.Spec{Layers: layers, Frozen: true}, input)
}

func build(spec nn.Spec, input []int) (*nn.Model, error) {
	shape, err := spec.OutputShape(input)
	if err != nil {
		return nil, err
	}
	if len(shape) == 2 { // a language model or a tagger
		spec.Loss = recipe.Loss(recipe.Corpus)
		return nn.Build(spec, input, nn.Target{Len: shape[0], Classes: shape[1], Sequence: true})
	}
	spec.Loss = recipe.Loss(recipe.Regression)
	return nn.Build(spec, input, nn.Target{Len: ndarray.Size(shape)})
}

// shortInput returns the shape of the smallest input that a preprocessing allows.
func shortInput(p *dataset.Preprocessing) []int {
	if TokenizerOf(p.Preprocess) != nil {
		return []int{1}
	}
	return p.Input
}

// read copies the tensors of a table from a file to those of a model, several at a time.
func read(f tensorFile, table []Tensor, model []checkpoint.Tensor) error {
	const maxReaders = 4 // each needs buffers for a whole tensor
	free := make(chan *buffers, min(maxReaders, runtime.GOMAXPROCS(0)))
	for range cap(free) {
		free <- new(buffers)
	}
	errs := make([]error, len(table))
	var readers sync.WaitGroup
	for i, t := range table {
		if len(t.Ours) == 0 {
			continue
		}
		b := <-free
		readers.Go(func() {
			errs[i] = t.read(f, model, b)
			free <- b
		})
	}
	readers.Wait()
	return cmp.Or(errs...)
}

// tensorFile is a [weights.File], or a [ggufFile].
type tensorFile interface {
	Tensors() []weights.Tensor
	Find(name string) (weights.Tensor, bool)
	Read(weights.Tensor) ([]float32, error)
	ReadInto([]float32, weights.Tensor) error
	ReadBits([]uint16, weights.Tensor) error
	Close() error
}

// withFile calls use with the open weights of a model.
func withFile(path string, use func(tensorFile) error) error {
	if gguf.IsFile(path) {
		// The tensors are the same in all numerics versions.
		open := func(path string) (*ggufFile, error) { return openGGUFFile(path, numerics.Newest) }
		return withOpened(path, open, func(f *ggufFile) error { return use(f) })
	}
	return withOpened(path, weights.Open, func(f *weights.File) error { return use(f) })
}

func withOpened[F tensorFile](path string, open func(string) (F, error), use func(F) error) error {
	f, err := open(path)
	if err != nil {
		return err
	}
	if err := errors.Join(use(f), f.Close()); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// tensorsOf returns the tensors of a network as parts of its parameters.
func tensorsOf(net *nn.Model, params []float32) (all []checkpoint.Tensor) {
	for _, t := range net.Tensors() {
		all = append(all, checkpoint.Tensor{Name: t.Name, Shape: t.Shape, Data: params[t.Off : t.Off+t.Len]})
	}
	return all
}

func sections(layers []nn.LayerSpec) (all []job.Section) {
	for _, l := range layers {
		all = append(all, l)
	}
	return all
}

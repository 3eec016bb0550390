package family

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/nn"
)

// Plan describes which published tensors a run starts from.
type Plan struct {
	Filled map[string]bool // the names of the model's tensors that Load writes
	Notes  []dataset.Note  // what is loaded, new and dropped

	table []Tensor
	net   *nn.Model
	data  *dataset.Preprocessing
}

// Plan decides what a network loads for data with the given preprocessing. The published output layer is kept if it has the data's
// labels, or if both have a single output. It fails if a frozen layer would keep random weights.
func (o *Origin) Plan(net *nn.Model, data *dataset.Preprocessing) (*Plan, error) {
	p := &Plan{Filled: map[string]bool{}, net: net, data: data}
	labels := outputLabels(data)
	outputs := net.OutputLen()
	if o.Head == Tagger {
		outputs /= net.InputLen()
	}
	keep := o.Outputs == outputs && (o.Outputs == 1 || labels != nil && slices.Equal(labels, o.Labels))
	for _, t := range o.Tensors {
		if t.Shape == nil || len(t.Ours) == 0 || !keep && path.Dir(t.Ours[0]) == OutputLayer {
			continue
		}
		p.table = append(p.table, t)
		for _, name := range t.Ours {
			p.Filled[name] = true
		}
	}
	var random []string
	loaded := 0
	for _, t := range net.Tensors() {
		switch layer := path.Dir(t.Name); {
		case p.Filled[t.Name]:
			loaded += t.Len
		case t.Use == nn.Frozen:
			return nil, fmt.Errorf("the layer %s is new, and would keep its random weights (make it trainable, with trainable_from or lora.trainable)", layer)
		case path.Base(t.Name) == "kernel":
			random = append(random, layer)
		}
	}
	p.note(false, "%d parameters loaded from %s", loaded, o.Name)
	switch {
	case p.Filled[OutputLayer+"/kernel"]:
		p.note(false, "the published head is kept (%s)", describeOutputs(o.Outputs, o.Labels))
	case o.Outputs > 0:
		p.note(true, "the published output layer (%s) is dropped, and a new one is trained (%s)", describeOutputs(o.Outputs, o.Labels), describeOutputs(outputs, labels))
	}
	if o.Pooling {
		p.note(false, "the pooling of sentence-transformers is dropped for the classifier of transformers (to keep it, set pretrained.head: embedding)")
	}
	if o.Type == qwen35Text {
		p.note(false, "this model has recurrent layers, so a prefix that chats share is computed for each of them")
	}
	if random != nil {
		p.note(false, "randomly initialized: %s", field.FirstFew(random))
	}
	for _, warning := range o.Warnings() {
		p.note(true, "%s", warning)
	}
	if o.Dropped != nil {
		p.note(false, "dropped, since the model does not use them: %s", field.FirstFew(o.Dropped))
	}
	return p, nil
}

func (p *Plan) note(warning bool, format string, args ...any) {
	p.Notes = append(p.Notes, dataset.Note{Warning: warning, Text: "pretrained: " + fmt.Sprintf(format, args...)})
}

func describeOutputs(n int, labels []string) string {
	switch {
	case n == 1:
		return "one output"
	case labels == nil:
		return fmt.Sprintf("%d outputs", n)
	}
	return fmt.Sprintf("%d labels: %s", n, field.FirstFew(labels))
}

// Load reads the tensors in Filled from the published file. The tensors in narrow keep their 16-bit or quantized type,
// and all others become float32.
func (p *Plan) Load(weightsPath string, narrow map[string]bool) (model []checkpoint.Tensor, err error) {
	err = withFile(weightsPath, func(f tensorFile) error {
		if err := checkShapes(p.table, p.net); err != nil {
			return err
		}
		types := map[string]floats.Type{}
		for _, t := range p.table {
			source, err := t.find(f)
			if err != nil {
				return err
			}
			stored := narrowTypes[source.Type]
			if g, ok := f.(*ggufFile); ok {
				stored = cmp.Or(g.quantizedType(t), stored)
			}
			if !slices.ContainsFunc(t.Ours, func(name string) bool { return !narrow[name] }) {
				for _, name := range t.Ours {
					types[name] = stored
				}
			}
		}
		for _, t := range p.net.Tensors() {
			if p.Filled[t.Name] {
				model = append(model, checkpoint.Tensor{Name: t.Name, Shape: t.Shape}.With(floats.Make(cmp.Or(types[t.Name], floats.F32), t.Len)))
			}
		}
		return read(f, p.table, model)
	})
	if err != nil {
		return nil, err
	}
	if p.Filled[OutputLayer+"/kernel"] {
		scaleOutputs(model, p.data, func(c dataset.Column) (scale, offset float64) { return 1 / c.Scale, -c.Center / c.Scale })
	}
	return model, nil
}

// narrowTypes are the dtypes with 16 bits.
var narrowTypes = map[string]floats.Type{ndarray.BFloat16.Name: floats.BF16, ndarray.Float16.Name: floats.F16}

// WeightBytes returns the bytes of memory for one frozen weight from a file: the mean of all weights for GGUF, and
// otherwise the element size of the largest tensor. It is 0 if the file can't be read.
func WeightBytes(path string) (n float64) {
	_ = withFile(path, func(f tensorFile) error { // loading reports the error
		if g, ok := f.(*ggufFile); ok {
			n = g.weightBytes()
		} else if all := f.Tensors(); len(all) > 0 {
			largest := slices.MaxFunc(all, func(a, b weights.Tensor) int { return a.Elements() - b.Elements() })
			n = float64(cmp.Or(narrowTypes[largest.Type], floats.F32).Bytes(1))
		}
		return nil
	})
	return n
}

// outputLabels returns the names of the classes, labels or numeric targets of some data, or nil.
func outputLabels(data *dataset.Preprocessing) []string {
	switch {
	case data == nil:
		return nil
	case data.ClassNames != nil:
		return data.ClassNames
	}
	return data.Preprocess.TargetNames()
}

// scaleOutputs changes the output layer so that each numeric output y becomes scale·y + offset. dlnode trains on standardized targets,
// whereas a published model predicts the targets themselves. It replaces the layer's tensors in model with copies.
func scaleOutputs(model []checkpoint.Tensor, data *dataset.Preprocessing, by func(dataset.Column) (scale, offset float64)) {
	own := func(name string) checkpoint.Tensor {
		i := slices.IndexFunc(model, func(t checkpoint.Tensor) bool { return t.Name == OutputLayer+"/"+name })
		model[i] = editable(model[i])
		return model[i]
	}
	bias, ok := checkpoint.Find(model, OutputLayer+"/bias")
	if !ok || data == nil || len(data.Preprocess.TargetColumns()) != bias.Values().Len() {
		return
	}
	kernel, bias := own("kernel"), own("bias")
	for k, c := range data.Preprocess.TargetColumns() {
		if c.Names != nil {
			continue
		}
		scale, offset := by(c)
		bias.Data[k] = float32(float64(float64(bias.Data[k])*scale) + offset)
		for i := k; i < len(kernel.Data); i += len(bias.Data) {
			kernel.Data[i] = float32(float64(kernel.Data[i]) * scale)
		}
	}
}

// editable returns a copy of a tensor in float32.
func editable(t checkpoint.Tensor) checkpoint.Tensor {
	v := floats.Make(floats.F32, t.Values().Len())
	t.Values().CopyTo(v)
	return t.With(v)
}

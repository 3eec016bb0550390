package family

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/nn"
)

// GGUFAdapter returns the LoRA adapters as the file that llama.cpp applies to a GGUF file of the base model, with --lora.
func (r *Run) GGUFAdapter() (file gguf.File, err error) {
	m, errModel := FromConfig([]byte(r.Files[ConfigFile]), Options{Head: r.Head})
	spec, errSpec := r.Job.Network()
	switch err := cmp.Or(errModel, errSpec); {
	case err != nil:
		return file, err
	case m.gguf == nil:
		return file, fmt.Errorf("the adapters of the type %s are not exported to GGUF", m.Type)
	case m.gguf.err != nil:
		return file, m.gguf.err
	case spec.Lora == nil:
		return file, errors.New("the run has no adapters, since its job does not set lora")
	case r.Merged:
		return file, fmt.Errorf("the run started from the merged weights of %s, of which llama.cpp has no file", r.Name)
	case len(spec.Lora.TrainableTokenIndices) > 0:
		return file, errors.New("the run has trained the embeddings of some tokens (lora.trainable_token_indices), which llama.cpp's adapters can't hold")
	}
	c := r.peftConfig(spec.Lora)
	if _, err := r.adapterHead(c, nn.Spec{Layers: spec.Layers, Lora: spec.Lora}); err != nil {
		return file, err
	}
	file.Type = gguf.F32
	file.Metadata = gguf.Metadata{"general.architecture": m.gguf.name, "general.type": "adapter", "adapter.type": "lora", "adapter.lora.alpha": c.Alpha}
	for _, t := range r.Tensors {
		if pair := c.adapter(t, r.Weights); pair != nil {
			tensors, err := m.gguf.adapter(t, pair[0], pair[1], c.Rank, m.prefix)
			if err != nil {
				return file, err
			}
			file.Tensors = append(file.Tensors, tensors...)
		}
	}
	return file, nil
}

// AdapterTemplate returns the chat template that llama.cpp needs with the adapters, or "" if the run has none. The template in the base's
// file may lack what training has added, and what Ollama stores beside that file.
func (r *Run) AdapterTemplate() string {
	w := r.Preprocessing.Preprocess.Windows
	if w == nil || w.Model == nil {
		return ""
	}
	return templateAsTrained(w)
}

// adapter converts lora_A and lora_B for a row of the family's table. lora_B has the rows of the weight and lora_A its
// columns, so one of them is converted as the weight is. llama.cpp divides alpha by the rank of each pair, which may be
// a multiple of the job's.
func (a *architecture) adapter(t Tensor, down, up checkpoint.Tensor, rank int, prefix string) (all []gguf.Tensor, err error) {
	if path.Base(t.Ours[0]) != "kernel" {
		return nil, fmt.Errorf("llama.cpp has no adapter for %s", t.Name)
	}
	x, shape := slices.Clone(up.Data), up.Shape
	for i := range x {
		x[i] *= float32(shape[1] / rank)
	}
	if len(t.Axes) == 0 { // the published weight is [in, out]
		x, shape = transpose(nil, x, shape, linearAxes), reorder(shape, linearAxes)
	}
	converted, other := checkpoint.Tensor{Name: ".lora_b", Shape: shape, Data: x}, checkpoint.Tensor{Name: ".lora_a", Shape: down.Shape, Data: down.Data}
	if a.reordersColumns(t) {
		converted, other = other, converted
	}
	parts, err := a.tensors([]safetensors.Lazy{{Name: t.Name, Shape: converted.Shape, Data: func() ([]float32, error) { return converted.Data, nil }}}, prefix)
	for _, p := range parts {
		if p.Name != divisorsName {
			all = append(all,
				gguf.Tensor{Name: p.Name + other.Name, Shape: other.Shape, Data: func() ([]float32, error) { return other.Data, nil }},
				gguf.Tensor{Name: p.Name + converted.Name, Shape: p.Shape, Data: p.Data})
		}
	}
	return all, err
}

package family

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/checkpoint/safetensors"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/nn"
)

// peftPrefix precedes the published name of each tensor in an adapter.
const peftPrefix = "base_model.model."

// peftConfig is the content of adapter_config.json.
type peftConfig struct {
	Type         string             `json:"peft_type"`
	Task         string             `json:"task_type,omitempty"`
	Base         string             `json:"base_model_name_or_path"`
	Rank         int                `json:"r"`
	Alpha        float64            `json:"lora_alpha"`
	Ranks        map[string]int     `json:"rank_pattern"`  // of the modules that hold several adapters
	Alphas       map[string]float64 `json:"alpha_pattern"` // likewise
	Targets      []string           `json:"target_modules"`
	Saved        []string           `json:"modules_to_save"` // the layers of a head
	InputsAsRows bool               `json:"fan_in_fan_out"`  // the weights are stored as [in, out]
}

// ExportAdapter writes the LoRA adapters and the trained head in the format of PEFT. The notes say how to load them.
func (r *Run) ExportAdapter(dir string) (notes []string, err error) {
	spec, err := r.Job.Network()
	if err != nil {
		return nil, err
	}
	if spec.Lora == nil {
		return nil, errors.New("the run has no adapters, since its job does not set lora (export the whole model instead)")
	}
	c := &peftConfig{
		Type: "LORA", Base: r.Name, Rank: spec.Lora.Rank, Alpha: cmp.Or(spec.Lora.Alpha, float64(spec.Lora.Rank)),
		Ranks: map[string]int{}, Alphas: map[string]float64{},
	}
	head, err := r.trainedHead(c, nn.Spec{Layers: spec.Layers, Lora: spec.Lora})
	if err != nil {
		return nil, err
	}
	switch r.Head {
	case Language:
		c.Task = "CAUSAL_LM"
	case Classifier:
		bias, _ := checkpoint.Find(r.Weights, OutputLayer+"/bias")
		notes = append(notes, fmt.Sprintf("load the adapter into %s with a head of %d outputs", r.Name, len(bias.Data)))
	case Embedding:
		notes = append(notes, "the layer "+OutputLayer+" is dropped: with head: embedding, the adapted model computes embeddings")
	}
	var adapters []checkpoint.Tensor
	for _, t := range r.Tensors {
		if !t.isNew() {
			adapters = append(adapters, c.adapter(r.loaded(t), r.Weights)...)
		}
	}
	tensors, err := safetensors.NewEncoderWithMetadata(append(adapters, head...), map[string]string{"format": "pt"})
	if err != nil {
		return nil, err
	}
	config, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return nil, err
	}
	return notes, writeDirectory(dir, map[string]io.WriterTo{"adapter_config.json": bytes.NewReader(append(config, '\n')), "adapter_model.safetensors": tensors})
}

// trainedHead returns the published tensors that were trained in full, and lists their modules. They must belong to the head.
func (r *Run) trainedHead(c *peftConfig, spec nn.Spec) (head []checkpoint.Tensor, err error) {
	net, err := build(spec, shortInput(r.Preprocessing))
	if err != nil {
		return nil, err
	}
	var trained []checkpoint.Tensor
	for _, t := range net.Tensors() {
		if x, ok := checkpoint.Find(r.Weights, t.Name); ok && t.Use != nn.Frozen {
			x.Data = slices.Clone(x.Data)
			trained = append(trained, x)
		}
	}
	scaleOutputs(trained, r.Preprocessing, func(c dataset.Column) (scale, offset float64) { return c.Scale, c.Center })
	for _, t := range r.Tensors {
		switch learned := slices.ContainsFunc(trained, func(x checkpoint.Tensor) bool { return slices.Contains(t.Ours, x.Name) }); {
		case !learned && t.isNew():
			return nil, fmt.Errorf("%s is neither in the published model nor in lora.trainable, so an adapter would lack it (export the whole model instead)", path.Dir(t.Ours[0]))
		case !learned:
			continue
		case !t.Head:
			return nil, fmt.Errorf("%s was trained in full, but an adapter holds only low-rank updates and the head (export the whole model instead)", path.Dir(t.Ours[0]))
		}
		x, err := t.published(trained)
		if err != nil {
			return nil, err
		}
		x.Name = peftPrefix + x.Name
		head, c.Saved = append(head, x), append(c.Saved, t.module())
	}
	c.Saved = slices.Compact(c.Saved)
	return head, nil
}

// isNew reports whether the tensor belongs to a head that the published model lacks.
func (t Tensor) isNew() bool { return t.Head && t.Shape == nil }

// module returns the name of the module that the published tensor belongs to.
func (t Tensor) module() string { return strings.TrimSuffix(t.Name, path.Ext(t.Name)) }

// adapter returns lora_A and lora_B of a published kernel, and lists its module. It returns nil if the kernel has no adapter. If the kernel
// consists of several of dlnode's, such as GPT-2's c_attn, their adapters become one of a higher rank:
//
//	A = │Aq│    B = │Bq  0│ query
//	    │Av│        │ 0  0│ key
//	                │ 0 Bv│ value
func (c *peftConfig) adapter(t Tensor, model []checkpoint.Tensor) []checkpoint.Tensor {
	var down, up []float32 // A [rank, in…] and Bᵀ [rank, out]
	shape, back := reorder(t.Shape, t.Axes), inverse(t.Axes)
	if len(back) == 0 {
		back = linearAxes
	}
	for i, name := range t.Ours {
		a, ok := checkpoint.Find(model, path.Dir(name)+"/lora_kernel_a")
		b, _ := checkpoint.Find(model, path.Dir(name)+"/lora_kernel_b")
		if !ok || path.Base(name) != "kernel" {
			continue
		}
		shape[len(shape)-1] = c.Rank
		down = append(down, transpose(nil, a.Data, shape, back)...)
		for row := range slices.Chunk(b.Data, len(b.Data)/c.Rank) {
			wide := make([]float32, len(t.Ours)*len(row))
			copy(wide[i*len(row):], row)
			up = append(up, wide...)
		}
	}
	if down == nil {
		return nil
	}
	count := len(down) / ndarray.Size(shape)
	rank, module := count*c.Rank, t.module()
	if c.Targets, c.InputsAsRows = append(c.Targets, module), len(t.Axes) == 0; count > 1 {
		c.Ranks[module], c.Alphas[module] = rank, float64(count)*c.Alpha
	}
	shape[len(shape)-1] = rank
	out := len(up) / rank
	return []checkpoint.Tensor{
		{Name: peftPrefix + module + ".lora_A.weight", Shape: reorder(shape, back), Data: down},
		{Name: peftPrefix + module + ".lora_B.weight", Shape: append([]int{out, rank}, slices.Repeat([]int{1}, len(shape)-2)...), Data: transpose(nil, up, []int{rank, out}, linearAxes)},
	}
}

package family

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/internal/format/tensorfile"
	"github.com/dlnode/dlnode/nn"
)

// The names in an adapter's directory.
const (
	AdapterFile = "adapter_config.json"
	labelsFile  = "labels.json" // as arguments of from_pretrained; with a config.json, transformers would expect a whole model

	baseDigestKey = "dlnode.base_digest" // in the metadata of the weights, since PEFT warns of unknown settings

	peftPrefix   = "base_model.model." // precedes the published name of each tensor
	tokensKey    = "trainable_token_indices"
	tokensSuffix = ".token_adapter.trainable_tokens_delta" // follows the name of a module; despite the name, it holds whole rows
)

// peftConfig is the content of adapter_config.json.
type peftConfig struct {
	Type         string             `json:"peft_type"`
	Task         string             `json:"task_type,omitempty"`
	Class        map[string]string  `json:"auto_mapping,omitempty"` // loads the base model if PEFT has no task for it
	Base         string             `json:"base_model_name_or_path"`
	Revision     string             `json:"revision,omitempty"`
	Rank         int                `json:"r"`
	Alpha        float64            `json:"lora_alpha"`
	Dropout      float64            `json:"lora_dropout,omitempty"`
	Ranks        map[string]int     `json:"rank_pattern"`  // of the modules that hold several adapters
	Alphas       map[string]float64 `json:"alpha_pattern"` // likewise
	Targets      []string           `json:"target_modules"`
	Saved        []string           `json:"modules_to_save"`                   // the layers of a head
	InputsAsRows bool               `json:"fan_in_fan_out"`                    // the weights are stored as [in, out]
	Tokens       map[string][]int   `json:"trainable_token_indices,omitempty"` // by module
}

// ExportAdapter writes the LoRA adapters and the head in the format of PEFT, with the tokenizer or the image processor. The notes say
// how to load them.
func (r *Run) ExportAdapter(dir string) (notes []string, err error) {
	spec, err := r.Job.Network()
	switch {
	case err != nil:
		return nil, err
	case spec.Lora == nil:
		return nil, errors.New("the run has no adapters, since its job does not set lora (export the whole model instead)")
	case r.GGUFType != "":
		return nil, errors.New("the run started from a GGUF file, which PEFT cannot load as a base model (for llama.cpp, export the adapter to FILE.gguf)")
	case r.Merged:
		return nil, fmt.Errorf("the run started from the merged weights of %s, which PEFT cannot load as a base model (export the whole model instead)", r.Name)
	}
	c := r.peftConfig(spec.Lora)
	tensors, err := r.adapterHead(c, nn.Spec{Layers: spec.Layers, Lora: spec.Lora})
	if err != nil {
		return nil, err
	}
	for _, t := range r.Tensors {
		if !t.isNew() {
			tensors = slices.Concat(tensors, c.adapter(r.loaded(t), r.Weights), c.tokens(t, r.Weights, spec.Lora.TrainableTokenIndices))
		}
	}
	metadata := map[string]string{"format": "pt"}
	if r.Digest != "" {
		metadata[baseDigestKey] = r.Digest
	}
	if r.base.replaced {
		notes = append(notes, fmt.Sprintf("warning: %s is no longer the base of this run, so the adapter gives other results with it "+
			"(restore that base, or export the whole model)", c.Base))
	}
	weights, err := tensorfile.NewEncoderWithMetadata(tensors, metadata)
	if err != nil {
		return nil, err
	}
	config, _ := json.Marshal(c) // can't fail for a validated job
	all := contents{"adapter_model.safetensors": weights, AdapterFile: indented(string(config))}
	if r.Head.classifies() {
		all[labelsFile] = jsonFile(r.labels())
		notes = append(notes, "in Python, pass the values in "+labelsFile+" to from_pretrained, so that the base model gets a head of the right size")
	}
	return r.write(dir, all, notes)
}

// peftConfig returns the configuration of an adapter without its modules.
func (r *Run) peftConfig(l *nn.Lora) *peftConfig {
	c := &peftConfig{
		Type: "LORA", Base: r.base.dir, Rank: l.Rank, Alpha: cmp.Or(l.Alpha, float64(l.Rank)), Dropout: l.Dropout,
		Ranks: map[string]int{}, Alphas: map[string]float64{}, Tokens: map[string][]int{},
	}
	if c.Base == "" && r.Local {
		c.Base = "./" + r.Name
	} else if c.Base == "" {
		c.Base, c.Revision, _ = strings.Cut(r.Name, "@")
	}
	var config struct{ Architectures []string }
	if r.Preprocessing.Preprocess.Image == nil {
		c.Task = map[Head]string{Language: "CAUSAL_LM", Classifier: "SEQ_CLS", Tagger: "TOKEN_CLS", Embedding: "FEATURE_EXTRACTION"}[r.Head]
	} else if json.Unmarshal([]byte(r.Files[ConfigFile]), &config) == nil && len(config.Architectures) > 0 {
		c.Class = map[string]string{"base_model_class": config.Architectures[0], "parent_library": "transformers"}
	}
	return c
}

// adapterHead returns the published tensors of the head, and lists their modules. No other tensor may have been trained in full.
func (r *Run) adapterHead(c *peftConfig, spec nn.Spec) (head []checkpoint.Tensor, err error) {
	net, err := build(spec, shortInput(r.Preprocessing))
	if err != nil {
		return nil, err
	}
	model := r.unscaled(r.Weights)
	for _, t := range r.Tensors {
		module, learned := t.module(), slices.ContainsFunc(net.Tensors(), func(x nn.Tensor) bool { return x.Use != nn.Frozen && slices.Contains(t.Ours, x.Name) })
		if strings.HasSuffix(c.Task, "_CLS") && strings.Contains(module, "classifier") { // for these tasks, PEFT always saves that whole module
			module, _, _ = strings.Cut(module, ".")
		} else if !learned && !t.isNew() {
			continue
		}
		switch {
		case !learned && t.isNew():
			return nil, fmt.Errorf("%s is neither in the published model nor in lora.trainable, so an adapter would lack it (export the whole model instead)", path.Dir(t.Ours[0]))
		case !t.Head:
			return nil, fmt.Errorf("%s was trained in full, but an adapter holds only low-rank updates and the head (export the whole model instead)", path.Dir(t.Ours[0]))
		}
		x, err := t.published(model)
		if err != nil {
			return nil, err
		}
		x.Name = peftPrefix + x.Name
		head, c.Saved = append(head, x), append(c.Saved, module)
	}
	c.Saved = slices.Compact(c.Saved)
	return head, nil
}

// tokens returns the rows of the trainable tokens in a table of embeddings or in an untied head, and lists its module. It returns nil for
// any other tensor. dlnode trains a difference to each row, whereas PEFT stores the row.
func (c *peftConfig) tokens(t Tensor, model []checkpoint.Tensor, ids []int) []checkpoint.Tensor {
	if len(t.Ours) != 1 || len(t.Shape) != 2 {
		return nil
	}
	rows, ok := checkpoint.Find(model, path.Dir(t.Ours[0])+"/lora_kernel_tokens")
	table, _ := checkpoint.Find(model, t.Ours[0])
	if !ok {
		return nil
	}
	width := t.Shape[1]
	perToken, perFeature := width, 1
	if len(t.Axes) > 0 { // a kernel has a column for each token
		perToken, perFeature = 1, t.Shape[0]
	}
	rows.Name, rows.Data, c.Tokens[t.module()] = peftPrefix+t.module()+tokensSuffix, slices.Clone(rows.Data), ids
	for i := range rows.Data {
		at := ids[i/width]*perToken + i%width*perFeature
		var published [1]float32
		table.Values().Copy(published[:], at)
		rows.Data[i] += published[0]
	}
	return []checkpoint.Tensor{rows}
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
	c.Targets, c.InputsAsRows = append(c.Targets, module), len(t.Axes) == 0
	if count > 1 {
		c.Ranks[module], c.Alphas[module] = rank, float64(count)*c.Alpha
	}
	shape[len(shape)-1] = rank
	out := len(up) / rank
	return []checkpoint.Tensor{
		{Name: peftPrefix + module + ".lora_A.weight", Shape: reorder(shape, back), Data: down},
		{Name: peftPrefix + module + ".lora_B.weight", Shape: append([]int{out, rank}, slices.Repeat([]int{1}, len(shape)-2)...), Data: transpose(nil, up, []int{rank, out}, linearAxes)},
	}
}

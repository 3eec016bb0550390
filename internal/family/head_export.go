package family

import (
	"bytes"
	"encoding/json"
	"io"
	"path"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/checkpoint/safetensors"
	"github.com/dlnode/dlnode/dataset"
)

// addEmbeddingHead adds the output layer of a run with head: embedding to the files of an export, as a Dense module of
// sentence-transformers. modules.json does not list it, so the exported model still computes embeddings.
func (r *Run) addEmbeddingHead(all map[string]io.WriterTo) error {
	var layer []checkpoint.Tensor
	for _, name := range []string{"kernel", "bias"} {
		t, ok := checkpoint.Find(r.Weights, OutputLayer+"/"+name)
		if !ok { // the embedding model alone
			return nil
		}
		t.Data = slices.Clone(t.Data)
		layer = append(layer, t)
	}
	scaleOutputs(layer, r.Preprocessing, func(c dataset.Column) (scale, offset float64) { return c.Scale, c.Center })
	kernel, bias := layer[0].Data, layer[1].Data
	inputs, outputs := len(kernel)/len(bias), len(bias)
	weight := make([]float32, len(kernel))
	for i, w := range kernel {
		weight[i%outputs*inputs+i/outputs] = w
	}
	weights, err := safetensors.NewEncoderWithMetadata([]checkpoint.Tensor{
		{Name: "linear.weight", Shape: []int{outputs, inputs}, Data: weight}, {Name: "linear.bias", Shape: []int{outputs}, Data: bias},
	}, map[string]string{"format": "pt"})
	if err != nil {
		return err
	}
	all[path.Join(OutputLayer, weightsFile)] = weights
	labels := outputLabels(r.Preprocessing)
	for name, value := range map[string]any{
		ConfigFile:    map[string]any{"in_features": inputs, "out_features": outputs, "bias": true, "activation_function": identityModule},
		"labels.json": labels[max(0, len(labels)-outputs):], // a single output is the logit of the second class
	} {
		content, err := json.MarshalIndent(value, "", "  ")
		if err != nil {
			return err
		}
		all[path.Join(OutputLayer, name)] = bytes.NewReader(append(content, '\n'))
	}
	return nil
}

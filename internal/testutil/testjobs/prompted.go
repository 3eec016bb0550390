package testjobs

import (
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
)

// The first attention is fused and sees all keys, and the second has a sliding window.
const promptedJob = `name: prompted
seed: 3
data: {synthetic: {samples: 1, test_samples: 1, features: 1, classes: 2}}
model:
  - embedding: {input_dim: 11, output_dim: 4}
  - transformer_decoder: {intermediate_dim: 4, num_heads: 2, rotary: 100, name: block}
  - projection: {output_shape: [2, 2], name: query}
  - projection: {output_shape: [1, 2], name: key, inputs: block}
  - dot_product_attention: {use_causal_mask: true, window: 5, inputs: [query, key, key]}
  - projection: {output_shape: [4]}
  - dense: {units: 11, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: 0.01}}
batch: {global: 24, microbatch: 3}
epochs: 4
validation: {split: 0.125}
checkpoint: {every_steps: 4}
`

// Prompted returns a language model with eight microbatches in a step, and with more fields, if any. Its samples have one of two prompts of
// eight tokens, and then two to four tokens with labels.
func Prompted(fields string) (*job.Job, dataset.Dataset, error) {
	return prompted(promptedJob + fields)
}

// FusedJobs are the names that Fused accepts.
var FusedJobs = []string{"prefix", "dropout", "head"}

// Fused returns a variation of Prompted with LoRA, whose microbatches can be fused:
//
//	prefix    microbatches of three samples that share prefixes; trainable_token_indices
//	dropout   quantized microbatches of one sample, with dropout in layers and adapters; the last step of an epoch is short
//	head      the same without dropout, and with an output layer in lora.trainable
func Fused(name string) (*job.Job, dataset.Dataset, error) {
	single := strings.Replace(promptedJob, "{global: 24, microbatch: 3}", "{global: 16, microbatch: 1}\nsync: {local_steps: 1}", 1)
	return prompted(map[string]string{
		"prefix":  promptedJob + "lora: {rank: 2, trainable_token_indices: [1, 9]}",
		"dropout": strings.Replace(single, "rotary: 100", "rotary: 100, dropout: 0.2", 1) + "lora: {rank: 2, dropout: 0.3}\nmetrics: [accuracy]",
		"head":    strings.Replace(single, "softmax}", "softmax, name: head}", 1) + "lora: {rank: 2, trainable: [head]}",
	}[name])
}

func prompted(text string) (*job.Job, dataset.Dataset, error) {
	const samples, steps, prompt, vocabulary = 80, 14, 8, 11
	x := slices.Repeat([]float32{dataset.Padding}, samples*steps)
	y := slices.Clone(x)
	for i := range samples {
		for t := range prompt {
			x[i*steps+t] = float32((t + i%2*(t/3)) % vocabulary)
		}
		for t := prompt; t < prompt+2+i%3; t++ {
			x[i*steps+t] = float32((i + t) % vocabulary)
			y[i*steps+t] = float32((i + t + 1) % vocabulary)
		}
	}
	j, err := job.Parse("prompted", []byte(text))
	if err != nil {
		return nil, nil, err
	}
	info := dataset.Info{Name: "prompted", Input: []int{steps}, Target: steps, Classes: vocabulary, Sequence: true, Padded: true}
	data, err := dataset.NewMemory(info, nil, x, y)
	return j, data, err
}

package onnx

import (
	"io"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/format/tensorfile"
	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/nn"
)

// WriteWeights writes the model tensors of a checkpoint as a safetensors file and returns their number. As in [Export], LoRA adapters
// are merged into their base weights, so the model computes the same without adapters. The metadata contains the preprocessing.
func WriteWeights(w io.Writer, snap *checkpoint.Snapshot, o Options) (tensors int, err error) {
	all, err := mergedWeights(snap, o)
	if err != nil {
		return 0, err
	}
	e, err := tensorfile.NewEncoderWithMetadata(all, provenance(snap))
	if err == nil {
		_, err = e.WriteTo(w)
	}
	return len(all), err
}

// provenance returns the metadata that lets a run which starts from an exported file keep the preprocessing of the checkpoint.
func provenance(snap *checkpoint.Snapshot) map[string]string {
	if len(snap.Data) == 0 {
		return nil
	}
	return map[string]string{weights.PreprocessingKey: string(snap.Data), weights.JobKey: string(snap.Job)}
}

func mergedWeights(snap *checkpoint.Snapshot, o Options) ([]checkpoint.Tensor, error) {
	if !slices.ContainsFunc(snap.Model, isAdapter) {
		return snap.Model, nil
	}
	spec, prep, err := network(snap, o.Input)
	if err != nil {
		return nil, err
	}
	e, err := newExporter(spec, prep, snap.Widened().Model, NewestOpset)
	if err != nil {
		return nil, err
	}
	return e.weights, nil
}

// merged returns the weights of a network with its adapters merged in.
func merged(network *nn.Model, weights []checkpoint.Tensor) []checkpoint.Tensor {
	if !network.HasAdapters() {
		return weights
	}
	params := make([]float32, network.NumParams())
	for _, t := range network.Tensors() {
		w, _ := checkpoint.Find(weights, t.Name)
		copy(params[t.Off:], w.Data)
	}
	network.MergeAdapters(params)
	var all []checkpoint.Tensor
	for _, t := range network.Tensors() {
		w := checkpoint.Tensor{Name: t.Name, Shape: t.Shape, Data: params[t.Off : t.Off+t.Len : t.Off+t.Len]}
		if !isAdapter(w) {
			all = append(all, w)
		}
	}
	return all
}

func isAdapter(t checkpoint.Tensor) bool { return strings.Contains(t.Name, "/lora_kernel_") }

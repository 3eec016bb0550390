package family

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// Origin is what a run keeps of the published model that it starts from: all that is needed to load its weights and to export the result.
// A job holds it as JSON, so fields may be added but not changed.
type Origin struct {
	Name    string            `json:"name"`              // see job.Pretrained.Name
	Digest  string            `json:"digest,omitempty"`  // see hub.Model.Digest; "" under numerics.UnidentifiedBase
	Type    string            `json:"type"`              // model_type, or "timm"
	Head    Head              `json:"head"`              // that of an export
	Image   *picture.Steps    `json:"image,omitempty"`   // the image processor, which replaces fields of the job's data
	Outputs int               `json:"outputs,omitempty"` // of the published classifier; 0 if there is none
	Labels  []string          `json:"labels,omitempty"`  // its names for them, if it has any
	Lora    nn.Lora           `json:"lora"`              // the defaults of the job's lora.layers and lora.trainable
	Tensors []Tensor          `json:"tensors"`           // in the order of the layers
	Dropped []string          `json:"dropped,omitempty"` // the published tensors that the model doesn't use, such as another head
	Unread  []string          `json:"unread,omitempty"`  // the settings that are ignored: see [directory.unread]
	Caveats []string          `json:"caveats,omitempty"` // the warnings about other settings that are not applied
	Pooling bool              `json:"pooling,omitempty"` // the classifier replaces the pooling of sentence-transformers
	Merged  bool              `json:"merged,omitempty"`  // Name is an adapter or a run, whose weights were merged
	Local   bool              `json:"local,omitempty"`   // Name is a relative path, although it has the form OWNER/NAME
	Files   map[string]string `json:"files"`             // the settings to export, by path; the tokenizer is part of the preprocessing

	GGUFType floats.Type `json:"gguf_type,omitempty"` // the type of most weights, if they are from a GGUF file
	System   string      `json:"system,omitempty"`    // the SYSTEM of a model in Ollama's store, which Digest does not cover
}

// ErrNoOrigin is the error for a job that does not start from a published model.
var ErrNoOrigin = errors.New("the run did not start from a published model (its job has no field pretrained)")

// OriginOf returns the origin of an expanded job.
func OriginOf(m *job.Maths) (*Origin, error) {
	if m.Pretrained == nil {
		return nil, ErrNoOrigin
	}
	o := &Origin{}
	if err := json.Unmarshal([]byte(m.Pretrained.Origin), o); err != nil {
		return nil, fmt.Errorf("pretrained.origin: %w", err)
	}
	return o, nil
}

// ContextOf returns the number of tokens that a language model reads when it generates: the length of its training samples, or the
// context of the published model that it started from, if that is longer.
func ContextOf(m *job.Maths, text *dataset.Windows) int {
	if o, err := OriginOf(m); err == nil {
		if published, err := FromConfig([]byte(o.Files[ConfigFile]), Options{}); err == nil {
			return max(text.Length, published.Length)
		}
	}
	return text.Length
}

// QuantizedWeightBytes estimates [WeightBytes] without the file, which a run that resumes or joins does not read. It is 0 unless the job's
// base is quantized.
func QuantizedWeightBytes(m *job.Maths) float64 {
	const n = 256                                                    // whole blocks of any type
	if o, err := OriginOf(m); err == nil && o.GGUFType.Quantized() { // loading reports the error
		return float64(o.GGUFType.Bytes(n)) / n
	}
	return 0
}

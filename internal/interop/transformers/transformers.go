// Package transformers computes text embeddings with a Hugging Face encoder, and builds dlnode layers from a model's configuration.
//
// The encoders are BERT, DistilBERT, RoBERTa and XLM-RoBERTa, and the models with the same architectures, such as MiniLM. A setting that
// dlnode can't apply is rejected by name. To fine-tune a model, name it in the field pretrained of a job, which needs nothing from this
// package.
package transformers

import (
	"fmt"
	"math/bits"
	"path/filepath"

	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/nn"
)

// Model is a transformer as a list of layers, which map token IDs to one hidden state per token. Package fit matches the pretrained
// weights to them. They have no dropout: short fine-tuning runs don't need it, and without it the features of frozen layers can be cached.
type Model struct {
	Layers []nn.LayerSpec
	Length int  // maximum sequence length in tokens
	Width  int  // hidden size
	Causal bool // a decoder: each token attends only to itself and earlier tokens
}

// ConfigFile is the name of a model's configuration in its directory.
const ConfigFile = family.ConfigFile

// Read builds an encoder or GPT-2 from the content of config.json.
func Read(file []byte) (*Model, error) {
	m, err := family.FromConfig(file, family.Options{Head: family.Embedding})
	if err != nil {
		return nil, err
	}
	if err := field.OneOf("model_type", m.Type, "bert", "distilbert", "gpt2", "roberta", "xlm-roberta"); err != nil {
		return nil, fmt.Errorf("%w; for other models, use the field pretrained of a job", err)
	}
	layers := backboneForFit(m.Layers)
	if e := layers[0].(*nn.TokenAndPositionEmbedding); e.PositionOffset == 2 && bits.OnesCount(uint(m.Length)) == 1 {
		e.PositionOffset = 0 // package fit skips these two rows
	}
	return &Model{Layers: layers, Length: m.Length, Width: m.Width, Causal: m.Head == family.Language}, nil
}

// backboneForFit returns the layers before the head, changed to the form that package fit loads: with default names, and without the
// segment embeddings, of which it adds the first to the positions.
func backboneForFit(layers []nn.LayerSpec) []nn.LayerSpec {
	for i, layer := range layers {
		switch l := layer.(type) {
		case *nn.TokenAndPositionEmbedding:
			l.Name, l.NumSegments = "", 0
		case *nn.LayerNormalization:
			l.Name = ""
		case *nn.TransformerEncoder:
			l.Name = ""
		case *nn.TransformerDecoder:
			l.Name = ""
		default:
			return layers[:i:i]
		}
	}
	return layers
}

// ReadFolder builds a model from the configuration in a directory.
func ReadFolder(folder string) (*Model, error) {
	path := filepath.Join(folder, ConfigFile)
	content, err := files.Root(folder).ReadFile(ConfigFile, files.MaxText)
	if err != nil {
		return nil, err
	}
	m, err := Read(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return m, nil
}

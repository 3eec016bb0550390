// Package transformers builds dlnode layers from the configuration of a Hugging Face Transformers model, and computes text embeddings.
//
// The configuration, config.json, gives the sizes, and the model type determines the architecture. Supported are the encoders BERT,
// DistilBERT, RoBERTa and XLM-RoBERTa, models with the same architectures such as MiniLM, and the decoder GPT-2. Package fit matches
// the pretrained weights to the layers.
package transformers

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/nn"
)

// Model is a transformer as a list of layers, which map token IDs to one hidden state per token. They have no dropout: short
// fine-tuning runs don't need it, and without it the features of frozen layers can be cached.
type Model struct {
	Layers []nn.LayerSpec
	Length int  // maximum sequence length in tokens
	Width  int  // hidden size
	Causal bool // a decoder: each token attends only to itself and earlier tokens
}

// config is a configuration, with BERT's field names.
type config struct {
	Family        string  `json:"model_type"`
	Vocabulary    int     `json:"vocab_size"`
	Width         int     `json:"hidden_size"`
	Blocks        int     `json:"num_hidden_layers"`
	Heads         int     `json:"num_attention_heads"`
	Intermediate  int     `json:"intermediate_size"`
	Positions     int     `json:"max_position_embeddings"`
	PositionKind  string  `json:"position_embedding_type"`
	Activation    string  `json:"hidden_act"`
	Epsilon       float64 `json:"layer_norm_eps"`
	Padding       int     `json:"pad_token_id"`
	Decoder       bool    `json:"is_decoder"`
	Sinusoidal    bool    `json:"sinusoidal_pos_embds"`
	ScaledByLayer bool    `json:"scale_attn_by_inverse_layer_idx"`
}

// family holds the properties of a model type that are not in the configuration.
type family struct {
	defaults config
	names    map[string]string // the family's names for BERT's fields, where they differ
	reserved int               // position embeddings that no token uses
	causal   bool
}

var families = map[string]family{
	"bert":        {defaults: likeBERT},
	"roberta":     {defaults: likeBERT, reserved: 2},
	"xlm-roberta": {defaults: likeBERT, reserved: 2},
	"distilbert": {
		defaults: config{Activation: "gelu", Epsilon: 1e-12},
		names: map[string]string{
			"hidden_size": "dim", "num_hidden_layers": "n_layers", "num_attention_heads": "n_heads", "intermediate_size": "hidden_dim",
			"hidden_act": "activation",
		},
	},
	"gpt2": {
		defaults: config{Activation: "gelu_new", Epsilon: 1e-5},
		names: map[string]string{
			"hidden_size": "n_embd", "num_hidden_layers": "n_layer", "num_attention_heads": "n_head", "intermediate_size": "n_inner",
			"max_position_embeddings": "n_positions", "hidden_act": "activation_function", "layer_norm_eps": "layer_norm_epsilon",
		},
		causal: true,
	},
}

var likeBERT = config{Activation: "gelu", Epsilon: 1e-12}

// activations maps the activation names in configurations to dlnode's.
var activations = map[string]string{"gelu": "gelu", "relu": "relu", "silu": "swish", "swish": "swish", "tanh": "tanh"}

// Read builds a model from the content of config.json.
func Read(file []byte) (*Model, error) {
	c, f, err := decode(file)
	if err != nil {
		return nil, err
	}
	if err := c.check(f); err != nil {
		return nil, fmt.Errorf("model_type %s: %w", c.Family, err)
	}
	m := &Model{Length: c.Positions - f.reserved, Width: c.Width, Causal: f.causal}
	tokens := nn.NewTokenAndPositionEmbedding(c.Vocabulary, m.Length, c.Width)
	if !f.causal {
		tokens.MaskZero, tokens.PaddingID = true, c.Padding
	}
	m.Layers = append(m.Layers, tokens)
	if !f.causal {
		m.Layers = append(m.Layers, c.normalization())
	}
	for range c.Blocks {
		m.Layers = append(m.Layers, c.block(f))
	}
	if f.causal {
		m.Layers = append(m.Layers, c.normalization())
	}
	return m, nil
}

// decode parses a configuration and translates its field names to BERT's.
func decode(file []byte) (config, family, error) {
	fields := map[string]json.RawMessage{}
	if err := json.Unmarshal(file, &fields); err != nil {
		return config{}, family{}, fmt.Errorf("invalid model configuration: %w", err)
	}
	var name string
	if text, ok := fields["model_type"]; ok {
		if err := json.Unmarshal(text, &name); err != nil {
			return config{}, family{}, fmt.Errorf("model_type: %w", err)
		}
	}
	f, ok := families[name]
	if !ok {
		return config{}, family{}, field.OneOf("model_type", name, slices.Sorted(maps.Keys(families))...)
	}
	for bert, own := range f.names {
		if text, ok := fields[own]; ok {
			fields[bert] = text
		}
	}
	text, err := json.Marshal(fields)
	if err != nil {
		return config{}, family{}, err
	}
	c := f.defaults
	if err := json.Unmarshal(text, &c); err != nil {
		return config{}, family{}, err
	}
	if c.Intermediate == 0 && f.causal {
		c.Intermediate = 4 * c.Width
	}
	return c, f, nil
}

// check returns an error for unsupported settings. The layers validate their own sizes.
func (c config) check(f family) error {
	const limit = 1000
	_, known := activations[c.Activation]
	return errors.Join(
		field.Between("num_hidden_layers", c.Blocks, 1, limit),
		field.Check(c.Positions > f.reserved, "max_position_embeddings", c.Positions, "at least %d", f.reserved+1),
		field.Check(c.PositionKind == "" || c.PositionKind == "absolute", "position_embedding_type", c.PositionKind, "absolute"),
		field.Check(known, "hidden_act", c.Activation, "%s", strings.Join(slices.Sorted(maps.Keys(activations)), ", ")),
		field.Check(!c.Decoder, "is_decoder", c.Decoder, "false"),
		field.Check(!c.Sinusoidal, "sinusoidal_pos_embds", c.Sinusoidal, "false"),
		field.Check(!c.ScaledByLayer, "scale_attn_by_inverse_layer_idx", c.ScaledByLayer, "false"),
	)
}

func (c config) normalization() nn.LayerSpec {
	n := nn.NewLayerNormalization()
	n.Epsilon = c.Epsilon
	return n
}

func (c config) block(f family) nn.LayerSpec {
	if f.causal {
		d := nn.NewTransformerDecoder(c.Intermediate, c.Heads)
		c.fill(&d.TransformerBlock)
		d.NormalizeFirst = true
		return d
	}
	e := nn.NewTransformerEncoder(c.Intermediate, c.Heads)
	c.fill(&e.TransformerBlock)
	return e
}

func (c config) fill(b *nn.TransformerBlock) {
	b.Activation, b.LayerNormEpsilon = activations[c.Activation], c.Epsilon
}

package infer

import (
	"context"
	"errors"
	"runtime"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/exchange/transformers"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/predict"
)

// An Encoder computes text embeddings: vectors that are close to each other for texts of similar meaning.
type Encoder struct {
	// Dim is the length of an embedding.
	Dim int
	// MaxTokens is the number of tokens to which longer texts are truncated.
	MaxTokens int

	encoder *transformers.Encoder
}

// LoadEncoder loads a Hugging Face text encoder of the BERT family. model is a directory, or a name such as
// sentence-transformers/all-MiniLM-L6-v2, which is downloaded as by [Load].
//
// For a dlnode run, the error matches [ErrIncompatible]. To use a fine-tuned encoder, export it (dlnode export RUN DIR/) and load that
// directory.
func LoadEncoder(model string) (*Encoder, error) {
	dir, err := predict.Encoder(context.Background(), model, dataset.Env{})
	if errors.Is(err, predict.ErrRun) {
		return nil, inference.Incompatible(err)
	}
	if err != nil {
		return nil, err
	}
	e, err := transformers.Open(dir)
	if err != nil {
		return nil, err
	}
	return &Encoder{e.Width, e.Length, e}, nil
}

// Tokens returns the number of tokens of a text, including special tokens. Embed truncates the text if it exceeds MaxTokens.
func (e *Encoder) Tokens(text string) int { return e.encoder.Tokens(text) }

// Embed returns the embedding of each text, pooled and normalized as sentence-transformers does for the same directory. An
// embedding doesn't depend on the other texts of the call.
func (e *Encoder) Embed(ctx context.Context, texts ...string) ([][]float32, error) {
	return e.encoder.Embed(ctx, texts, runtime.GOMAXPROCS(0))
}

package infer

import (
	"context"
	"errors"
	"runtime"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/interop/transformers"
	"github.com/dlnode/dlnode/internal/run"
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
// model may also be a run that has fine-tuned such an encoder. For a run that did not start from a published model, the error matches
// [ErrIncompatible].
func LoadEncoder(model string) (*Encoder, error) {
	dir, err := run.Encoder(context.Background(), model, dataset.Env{})
	if errors.Is(err, run.ErrRun) {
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

// ForSearch returns the encoders for queries and for documents, which put the model's prompts before each text. They share the weights of e.
func (e *Encoder) ForSearch() (queries, documents *Encoder, err error) {
	q, d, err := e.encoder.ForSearch()
	if err != nil {
		return nil, nil, inference.Incompatible(err)
	}
	return &Encoder{e.Dim, e.MaxTokens, q}, &Encoder{e.Dim, e.MaxTokens, d}, nil
}

// Tokens returns the number of tokens of a text, including special tokens. Embed truncates the text if it exceeds MaxTokens.
func (e *Encoder) Tokens(text string) int { return e.encoder.Tokens(text) }

// Embed returns the embedding of each text, pooled and normalized as sentence-transformers does for the same directory. An
// embedding doesn't depend on the other texts of the call.
func (e *Encoder) Embed(ctx context.Context, texts ...string) ([][]float32, error) {
	return e.encoder.Embed(ctx, texts, runtime.GOMAXPROCS(0))
}

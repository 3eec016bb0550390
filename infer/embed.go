package infer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"github.com/dlnode/dlnode/exchange/transformers"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/locate"
)

// An Encoder computes text embeddings: vectors that are close to each other for texts of similar meaning.
type Encoder struct {
	// Dim is the length of an embedding.
	Dim int
	// MaxTokens is the number of tokens to which longer texts are truncated.
	MaxTokens int

	encoder *transformers.Encoder
}

// LoadEncoder loads a Hugging Face text encoder of the BERT family, such as all-MiniLM-L6-v2, from a directory with config.json,
// model.safetensors, and tokenizer.json or vocab.txt.
//
// For a dlnode run, the error matches [ErrIncompatible]. To use a fine-tuned encoder, export its weights into a copy of the
// original model's directory (dlnode export RUN COPY/model.safetensors) and load the copy.
func LoadEncoder(dir string) (*Encoder, error) {
	if _, err := os.Stat(filepath.Join(dir, transformers.ConfigFile)); err != nil && !errors.Is(err, fs.ErrPermission) {
		switch _, err := locate.Find(dir); {
		case err == nil:
			return nil, inference.Incompatible(fmt.Errorf("%s: this is a dlnode run, not a Hugging Face model directory", dir))
		case errors.Is(err, fs.ErrNotExist):
			return nil, err
		}
		return nil, fmt.Errorf("%s: expected a Hugging Face model directory with a %s", dir, transformers.ConfigFile)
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

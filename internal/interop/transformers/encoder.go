// Package transformers computes text embeddings with a Hugging Face encoder.
//
// The encoders are BERT, DistilBERT, RoBERTa and XLM-RoBERTa, and the models with the same architectures, such as
// MiniLM. A setting that dlnode can't apply is rejected by name.
package transformers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/internal/interop/weights/fit"
	"github.com/dlnode/dlnode/nn"
)

// Encoder computes text embeddings: vectors that are close for texts of similar meaning. Its results are those of the
// sentence-transformers library for the same model directory.
type Encoder struct {
	Width  int // embedding dimension
	Length int // maximum number of tokens; longer texts are truncated

	tokens    *text.Tokenizer
	prompts   func() (dataset.Prompts, error)
	layers    []nn.LayerSpec
	params    []float32
	normalize bool // embeddings are L2-normalized before they are truncated to Width
}

// WeightsIn returns the path of the weights file in a model directory, or of the index of its shards.
func WeightsIn(folder string) (string, error) {
	if _, err := os.Stat(folder); err != nil { // so that it is not taken for a name on the hub
		return "", err
	}
	local, err := hub.Open(context.Background(), folder, dataset.Env{})
	if err != nil {
		return "", err
	}
	return local.Weights(context.Background())
}

// Open reads an encoder from a directory with config.json, its weights, and tokenizer.json or vocab.txt.
func Open(folder string) (*Encoder, error) {
	m, err := family.Open(folder, family.Options{Head: family.Embedding})
	if err != nil {
		return nil, err
	}
	tokens := m.Preprocessing.Preprocess.Text
	if tokens == nil {
		return nil, fmt.Errorf("%s is a model of type %s; text embeddings require a text encoder, such as BERT", folder, m.Type)
	}
	path, err := WeightsIn(folder)
	if err != nil {
		return nil, err
	}
	net, params, err := readWeights(m, path)
	if err != nil {
		return nil, err
	}
	width := min(net.OutputLen(), cmp.Or(m.Dim, math.MaxInt))
	return &Encoder{Width: width, Length: tokens.MaxLen, tokens: tokens, layers: m.Layers, params: params, normalize: m.Normalize, prompts: m.Prompts}, nil
}

// ForSearch returns the encoders that put the model's prompts before queries and before documents, as encode_query and encode_document
// do. They share the weights of e, and are e itself if they have its prompt.
func (e *Encoder) ForSearch() (queries, documents *Encoder, err error) {
	prompts, err := e.prompts()
	if err != nil {
		return nil, nil, err
	}
	return e.withPrompt(prompts.Query), e.withPrompt(prompts.Document), nil
}

func (e *Encoder) withPrompt(prompt string) *Encoder {
	if prompt == e.tokens.Prompt {
		return e
	}
	other := *e
	other.tokens = new(*e.tokens)
	other.tokens.Prompt = prompt
	return &other
}

// readWeights reads the weights of an encoder. The file may also be the export of a run whose job lists the layers of
// backboneForFit, which has dlnode's own tensor names. The model then gets those layers.
func readWeights(m *family.Model, path string) (_ *nn.Model, _ []float32, err error) {
	f, err := weights.Open(path)
	if err != nil {
		return nil, nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if !strings.Contains(f.Tensors()[0].Name, "/") {
		return m.Load(path)
	}
	backboneForFit(m.Layers)[0].(*nn.TokenAndPositionEmbedding).PositionOffset = 0
	net, err := family.Build(m.Layers, []int{1})
	if err != nil {
		return nil, nil, err
	}
	plan, err := fit.New(net, []int{1}, f, fit.Options{})
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	if plan.Params() < net.NumParams() {
		return nil, nil, fmt.Errorf("%s: some of the model's weights are missing: %s", path, strings.Join(plan.Lines(), "; "))
	}
	params := make([]float32, net.NumParams())
	return net, params, plan.Load(f, params)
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

// A batch has a single sequence length, so texts are sorted by length and lengths are rounded up.
const (
	lengthStep  = 8
	batchTokens = 2048 // larger batches need more memory and are no faster
)

// Tokens returns the number of tokens of a text before truncation, including special tokens.
func (e *Encoder) Tokens(text string) int { return e.tokens.Length(text) }

// Embed returns the embedding of each text. It computes up to threads batches concurrently.
func (e *Encoder) Embed(ctx context.Context, texts []string, threads int) ([][]float32, error) {
	order, lengths := make([]int, len(texts)), make([]int, len(texts))
	for i, text := range texts {
		n := min(e.Tokens(text), e.Length)
		order[i], lengths[i] = i, min((n+lengthStep-1)/lengthStep*lengthStep, e.Length)
	}
	slices.SortStableFunc(order, func(a, b int) int { return lengths[b] - lengths[a] }) // longest first, so that threads finish together
	vectors := make([][]float32, len(texts))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(threads)
	for len(order) > 0 {
		length := lengths[order[0]]
		n := 1
		for n < len(order) && n < max(1, batchTokens/length) && lengths[order[n]] == length {
			n++
		}
		batch := order[:n]
		order = order[n:]
		g.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return e.batch(ctx, texts, batch, length, vectors)
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return vectors, nil
}

// batch computes the embeddings of one batch.
func (e *Encoder) batch(ctx context.Context, texts []string, batch []int, length int, vectors [][]float32) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	m, err := family.Build(e.layers, []int{length})
	if err != nil {
		return err
	}
	x, row := make([]float32, 0, len(batch)*length), make([]int32, length)
	for _, i := range batch {
		e.tokens.Subwords.Row(row, e.tokens.Prompt+texts[i])
		for _, id := range row {
			x = append(x, float32(id))
		}
	}
	width := m.OutputLen()
	out := m.NewPredictionWorkspace(len(batch)).Forward(e.params, &nn.Batch{N: len(batch), X: x}, nn.Key{}, false)
	for k, i := range batch {
		whole := out[k*width:][:width]
		if e.normalize {
			normalize(whole)
		}
		vectors[i] = slices.Clone(whole[:e.Width])
	}
	return nil
}

// normalize divides a vector by its L2 norm.
func normalize(x []float32) {
	sum := 0.0
	for _, v := range x {
		sum += float64(float64(v) * float64(v))
	}
	length := max(math.Sqrt(sum), 1e-12)
	for i, v := range x {
		x[i] = float32(float64(v) / length)
	}
}

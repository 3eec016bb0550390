package transformers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/dlnode/dlnode/dataset/tokenizer"
	"github.com/dlnode/dlnode/exchange/weights"
	"github.com/dlnode/dlnode/exchange/weights/fit"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/nn"
)

// Encoder computes text embeddings: vectors that are close for texts of similar meaning. Its results are those of the
// sentence-transformers library for the same model directory.
type Encoder struct {
	Width  int // embedding dimension
	Length int // maximum number of tokens; longer texts are truncated

	tokens    *tokenizer.Tokenizer
	layers    []nn.LayerSpec
	params    []float32
	first     bool // CLS pooling and not mean pooling
	normalize bool // embeddings are L2-normalized
}

// ConfigFile is the name of a model's configuration in its directory.
const ConfigFile = "config.json"

// savedWeights lists the names of weights files in a model directory, in order of preference.
var savedWeights = []string{"model.safetensors", "pytorch_model.bin"}

// WeightsIn returns the path of the weights file in a model directory.
func WeightsIn(folder string) (string, error) {
	for _, name := range savedWeights {
		if _, err := os.Stat(filepath.Join(folder, name)); err == nil {
			return filepath.Join(folder, name), nil
		}
	}
	return "", fmt.Errorf("%s: no weights file found (expected %s; sharded models are not supported)", folder, savedWeights[0])
}

// ReadFolder builds a model from the configuration in a directory.
func ReadFolder(folder string) (*Model, error) {
	path := filepath.Join(folder, ConfigFile)
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	m, err := Read(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return m, nil
}

// Open reads an encoder from a directory with config.json, model.safetensors and tokenizer.json or vocab.txt.
func Open(folder string) (*Encoder, error) {
	m, err := ReadFolder(folder)
	if err != nil {
		return nil, err
	}
	if m.Causal {
		return nil, fmt.Errorf("%s is a causal language model; text embeddings require an encoder model", folder)
	}
	e := &Encoder{Width: m.Width, Length: m.Length, layers: m.Layers}
	if e.tokens, err = tokenizer.Open(folder); err != nil {
		return nil, err
	}
	if err := e.readModules(folder); err != nil {
		return nil, err
	}
	return e, e.load(folder)
}

// readModules reads the pooling and normalization settings of sentence-transformers. Other models use mean pooling.
func (e *Encoder) readModules(folder string) error {
	var limit struct {
		Length int `json:"max_seq_length"`
	}
	var modules []struct{ Path, Type string }
	err := errors.Join(readJSON(folder, "sentence_bert_config.json", &limit), readJSON(folder, "modules.json", &modules))
	if err != nil {
		return err
	}
	if limit.Length > 0 {
		e.Length = min(e.Length, limit.Length)
	}
	for _, m := range modules {
		switch kind := m.Type[strings.LastIndexByte(m.Type, '.')+1:]; kind {
		case "Transformer":
		case "Normalize":
			e.normalize = true
		case "Pooling":
			pooling := map[string]any{}
			if err := readJSON(folder, filepath.Join(m.Path, ConfigFile), &pooling); err != nil {
				return err
			}
			e.first = pooling["pooling_mode"] == "cls" || pooling["pooling_mode_cls_token"] == true
			mean := pooling["pooling_mode"] == "mean" || pooling["pooling_mode_mean_tokens"] == true
			if e.first == mean {
				return fmt.Errorf("%s: %s: unsupported pooling mode (must be mean or cls)", folder, filepath.Join(m.Path, ConfigFile))
			}
		default:
			return fmt.Errorf("%s: modules.json: %w", folder, field.OneOf("type", kind, "Transformer", "Pooling", "Normalize"))
		}
	}
	return nil
}

// readJSON decodes an optional file.
func readJSON(folder, name string, into any) error {
	content, err := os.ReadFile(filepath.Join(folder, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(content, into)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", filepath.Join(folder, name), err)
	}
	return nil
}

// load reads the weights.
func (e *Encoder) load(folder string) (err error) {
	path, err := WeightsIn(folder)
	if err != nil {
		return err
	}
	m, err := e.model(e.Length)
	if err != nil {
		return err
	}
	f, err := weights.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	plan, err := fit.New(m, []int{e.Length}, f, fit.Options{})
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if plan.Params() < m.NumParams() {
		return fmt.Errorf("%s: some of the model's weights are missing: %s", path, strings.Join(plan.Lines(), "; "))
	}
	e.params = make([]float32, m.NumParams())
	return plan.Load(f, e.params)
}

// model builds the network for a sequence length. Its parameters are the same for every length.
func (e *Encoder) model(length int) (*nn.Model, error) {
	end, width := nn.LayerSpec(&nn.GlobalAveragePooling1D{}), e.Width
	if e.first {
		end, width = nn.NewFlatten(), length*e.Width
	}
	layers := append(slices.Clip(e.layers), end)
	return nn.Build(nn.Spec{Layers: layers, Loss: "mean_squared_error"}, []int{length}, nn.Target{Len: width})
}

// A batch has a single sequence length, so texts are sorted by length and lengths are rounded up.
const (
	lengthStep  = 8
	batchTokens = 2048 // larger batches need more memory and are no faster
)

// Tokens returns the number of tokens of a text before truncation, including special tokens.
func (e *Encoder) Tokens(text string) int { return e.tokens.RowLength(text) }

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
	m, err := e.model(length)
	if err != nil {
		return err
	}
	x, row := make([]float32, 0, len(batch)*length), make([]int32, length)
	for _, i := range batch {
		e.tokens.Row(row, texts[i])
		for _, id := range row {
			x = append(x, float32(id))
		}
		if err := m.CheckInput(x[len(x)-length:]); err != nil {
			return fmt.Errorf("the tokenizer does not match the model: %w", err)
		}
	}
	width := m.OutputLen()
	out := m.NewPredictionWorkspace(len(batch)).Forward(e.params, &nn.Batch{N: len(batch), X: x}, nn.Key{}, false)
	for k, i := range batch {
		vectors[i] = slices.Clone(out[k*width : k*width+e.Width])
		if e.normalize {
			normalize(vectors[i])
		}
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

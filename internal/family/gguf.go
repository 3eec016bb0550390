package family

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// GGUF is a language model that llama.cpp can run. Its weights come from [Run.GGUF] or [GGUF.UseWeights].
type GGUF struct {
	model      *Model
	text       dataset.Windows // its Length is that of the training samples, or 0
	vocabulary *gguf.Vocabulary
	weights    safetensors.Stream // in the published layout, with the token embeddings first; its DType may be PublishedDType
	held       *Run               // has the same weights, some of them in quantized blocks; may be nil
}

// newGGUF fails if llama.cpp would compute something else than the model does.
func newGGUF(m *Model, data *dataset.Preprocessing) (*GGUF, error) {
	if m.gguf == nil {
		return nil, fmt.Errorf("only language models that generate text are exported to GGUF, and this model is of the type %s", m.Type)
	}
	text := data.Preprocess.Windows
	if text == nil || text.Model == nil || len(text.Ends()) == 0 {
		return nil, errors.New("the tokenizer has no eos_token, which llama.cpp and Ollama require")
	}
	vocabulary, err := gguf.ReadVocabulary(text.Tokenizer)
	if err := errors.Join(m.gguf.err, err); err != nil {
		return nil, err
	}
	if before, after := addedAround(text); len(before) > 1 || len(after) > 0 && text.Model.Template == "" {
		return nil, fmt.Errorf("%w: it adds more to a prompt than one token at the start", gguf.ErrTokenizer)
	}
	return &GGUF{model: m, text: *text, vocabulary: vocabulary}, nil
}

// GGUF returns the model with LoRA adapters merged into the weights. Its DType is a result of [Origin.GGUFDType].
func (r *Run) GGUF() (*GGUF, error) {
	m, err := describe(inMemory(r.Files[ConfigFile], r.Files[processorFile]), Options{Head: r.Head})
	if err != nil {
		return nil, err
	}
	g, err := newGGUF(m, r.Preprocessing)
	if err != nil {
		return nil, err
	}
	if r.GGUFType.Quantized() {
		merged, err := r.merger()
		g.weights, g.held = r.stream(r.Tensors, merged, cmp.Or(r.DType, gguf.F32.DType)), r
		return g, err
	}
	g.weights, _, err = r.encodeWeights(false) // the notes are about encoders
	return g, err
}

// GGUFDType returns the dtype of an export to GGUF, given the user's choice, which may be empty. It resolves [PublishedDType] only for a
// GGUF file that is not quantized. For a quantized base, that dtype means that each matrix keeps its type. It is not the default,
// since its rounding noise can cost a part of a small gain.
func (o *Origin) GGUFDType(chosen string) string {
	switch {
	case o.GGUFType.Quantized():
		return cmp.Or(chosen, gguf.Q8.DType)
	case o.GGUFType != "" && chosen == PublishedDType:
		return string(o.GGUFType)
	}
	return cmp.Or(chosen, gguf.F32.DType)
}

// GGUF returns the model as it was published, still without weights.
func (m *Model) GGUF() (*GGUF, error) {
	g, err := newGGUF(m, m.Preprocessing)
	if err == nil {
		g.text.Length = 0
	}
	return g, err
}

// UseWeights selects the published weights in a file, which Write reads one tensor at a time unless they keep their quantized types.
// See [Origin.GGUFDType] for dtype.
func (g *GGUF) UseWeights(path, dtype string) error {
	net, err := g.model.matchAll(path)
	if err != nil {
		return err
	}
	var shapes []checkpoint.Tensor
	for _, t := range net.Tensors() {
		shapes = append(shapes, checkpoint.Tensor{Name: t.Name, Shape: t.Shape})
	}
	if dtype = g.model.GGUFDType(dtype); dtype == PublishedDType && g.model.GGUFType.Quantized() {
		snap, err := g.model.Snapshot(path)
		if err != nil {
			return err
		}
		g.held = &Run{Origin: g.model.Origin, Job: &job.Maths{}, Weights: snap.Model}
	} else if dtype == PublishedDType {
		dtype = dtypeOf(openDirectory(filepath.Dir(path)).config) // the kept config.json says float32
	}
	g.weights = safetensors.Stream{DType: dtype}
	for _, t := range g.model.Tensors {
		parts, err := t.parts(shapes)
		if err != nil {
			return err
		}
		if _, err := t.columns(parts); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		read := func() ([]float32, error) { return t.readPublished(path) }
		g.weights.Tensors = append(g.weights.Tensors, safetensors.Lazy{Name: t.Name, Shape: t.Shape, Data: read})
	}
	return nil
}

// readPublished returns the row's tensor as a file stores it.
func (t Tensor) readPublished(path string) (x []float32, err error) {
	err = withFile(path, func(f tensorFile) error {
		source, err := t.find(f)
		if err == nil {
			x, err = f.Read(source)
		}
		return err
	})
	return x, err
}

// ModelfileOf returns the path of the Modelfile that belongs to a GGUF file.
func ModelfileOf(path string) string {
	return strings.TrimSuffix(path, filepath.Ext(path)) + "." + modelfileName
}

// Write writes the GGUF file and its Modelfile. It returns the names of the matrices' types, beginning with the most common. The notes say
// what llama.cpp or Ollama lose.
func (g *GGUF) Write(ctx context.Context, path string) (types, notes []string, err error) {
	file, err := g.file()
	if err != nil {
		return nil, nil, err
	}
	for i, t := range file.Tensors {
		file.Tensors[i] = cancelable(ctx, t)
	}
	if err := files.Write(path, file); err != nil {
		return nil, nil, err
	}
	for _, t := range file.Types() {
		types = append(types, t.Name)
	}
	text, warnings := modelfile("./"+filepath.Base(path), &g.text, g.model.Length)
	notes, err = writeModelfile(ModelfileOf(path), text)
	return types, slices.Concat(g.requantized(file), g.warnings(), warnings, notes), err
}

// cancelable returns a tensor that fails to compute its elements once ctx has ended.
func cancelable(ctx context.Context, t gguf.Tensor) gguf.Tensor {
	data, rows := t.Data, t.Rows
	t.Data = func() ([]float32, error) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		return data()
	}
	if rows != nil {
		t.Rows = func(lo, hi int) (floats.Values, error) {
			if err := ctx.Err(); err != nil {
				return floats.Values{}, err
			}
			return rows(lo, hi)
		}
	}
	return t
}

func (g *GGUF) warnings() []string {
	all := slices.Clone(g.model.gguf.warnings)
	for _, caveat := range g.vocabulary.Caveats() {
		all = append(all, "warning: unlike the model's tokenizer, llama.cpp and Ollama "+caveat+" (for the same tokens, send token ids to llama-server)")
	}
	for _, warning := range g.model.Warnings() {
		all = append(all, "warning: "+warning)
	}
	if g.model.Dropped != nil {
		all = append(all, "warning: unused tensors are omitted: "+field.FirstFew(g.model.Dropped))
	}
	return all
}

func (g *GGUF) file() (f gguf.File, err error) {
	f.Type = gguf.TypeNamed(g.weights.DType)
	if g.keepsTypes() {
		f.Type = gguf.Q8 // for the matrices that can't
	} else if f.Type == nil {
		return f, fmt.Errorf("cannot write the dtype %q (want float32, bfloat16, float16 or q8_0)", g.weights.DType)
	}
	a, size := g.model.gguf, g.weights.Tensors[0].Shape[0]
	f.Metadata = g.vocabulary.Metadata(size)
	f.Metadata["general.architecture"] = a.name
	f.Metadata[a.name+".vocab_size"] = size
	for key, value := range a.settings {
		f.Metadata[a.name+"."+key] = value
	}
	maps.Copy(f.Metadata, generationMetadata(&g.text))
	if f.Tensors, err = a.tensors(g.weights.Tensors, g.model.prefix); err != nil || g.held == nil {
		return f, err
	}
	return f, g.held.useBlocks(f.Tensors, g.model, g.keepsTypes())
}

// keepsTypes reports whether the matrices are written in the types of a quantized base.
func (g *GGUF) keepsTypes() bool { return g.held != nil && g.weights.DType == PublishedDType }

// requantized returns a note on the matrices of a file that were to keep the types of the base, but don't.
func (g *GGUF) requantized(f gguf.File) (notes []string) {
	var names []string
	for _, t := range f.Tensors {
		if g.keepsTypes() && t.Type == nil && f.TypeOf(t) == gguf.Q8 {
			names = append(names, t.Name)
		}
	}
	if names == nil {
		return nil
	}
	return []string{"these tensors are written in Q8_0, since they no longer fit the blocks of the base: " + field.FirstFew(names)}
}

// templateAsTrained returns the chat template with the date and the shared system prompt of training.
func templateAsTrained(w *dataset.Windows) string {
	return chat.WithSystem(chat.WithFixedDate(w.Model.Template), w.Model.System)
}

// generationMetadata returns the settings with which llama.cpp prompts a model, samples and stops as dlnode generate does.
func generationMetadata(w *dataset.Windows) gguf.Metadata {
	s, stops := samplingOf(w), stopTokens(w)
	m := gguf.Metadata{
		"general.type":                 "model",
		"general.sampling.temp":        s.temperature,
		"general.sampling.top_k":       int32(s.topK),
		"general.sampling.top_p":       s.topP,
		"general.sampling.min_p":       0.0,
		"tokenizer.ggml.add_eos_token": false,
		"tokenizer.ggml.eos_token_ids": stops, // for Ollama
	}
	if w.Model.Template != "" {
		m[templateKey] = templateAsTrained(w)
	}
	start, prompted := startToken(w)
	m["tokenizer.ggml.add_bos_token"] = prompted

	// Without bos or eos, llama.cpp would take an ordinary token for it. It has two roles for further tokens that end an answer.
	named := w.Model.Tokens
	first, _ := w.Tokenizer.Token(stops[0])
	eos := cmp.Or(named["eos_token"], first)
	roles := map[string]string{"bos": cmp.Or(start, named["bos_token"], eos), "eos": eos, "unknown": named["unk_token"], "padding": named["pad_token"]}
	spare := []string{"eot", "eom"}
	for _, id := range slices.Backward(stops) {
		if token, _ := w.Tokenizer.Token(id); token != eos && len(spare) > 0 {
			roles[spare[0]] = token
			spare = spare[1:]
		}
	}
	for role, token := range roles {
		if id, ok := w.Tokenizer.ID(token); ok {
			m["tokenizer.ggml."+role+"_token_id"] = int(id)
		}
	}
	return m
}

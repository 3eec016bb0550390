package family

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/internal/data/tokenizer"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// The names of the files of an export that a run does not keep as text.
const (
	weightsFile   = "model.safetensors"
	tokenizerFile = "tokenizer.json"
	templateFile  = "chat_template.jinja"
	modelfileName = "Modelfile"
	oldSuffix     = ".old" // of a replaced Modelfile; followed by a number if there are several
)

// Run is a published model after fine-tuning.
type Run struct {
	Origin
	Job           *job.Maths
	Preprocessing *dataset.Preprocessing // never nil
	Weights       []checkpoint.Tensor    // under dlnode's names, shared with the checkpoint; LoRA adapters and vectors are float32

	// DType is that of the exported weights: float32, which is the default, bfloat16, float16, or [PublishedDType].
	DType string

	base base // empty until ReadBase
}

// PublishedDType selects the dtype in the configuration of the published model. It needs [Run.ReadBase].
const PublishedDType = "auto"

// Restore returns the model in a checkpoint. The error is [ErrNoOrigin] if the run did not start from a published model.
func Restore(snap *checkpoint.Snapshot) (*Run, error) {
	m, err := job.Restore(snap.Job)
	if err != nil {
		return nil, err
	}
	o, err := OriginOf(m)
	if err != nil {
		return nil, err
	}
	data, err := dataset.DecodePreprocessing(snap.Data)
	if err != nil {
		return nil, fmt.Errorf("the preprocessing: %w", err)
	}
	if data == nil || data.Preprocess.TakesNumbers() {
		return nil, errors.New("the run was trained on data without preprocessing, so it has neither a tokenizer nor an image processor to export")
	}
	r := &Run{Origin: *o, Job: m, Preprocessing: data, Weights: slices.Clone(snap.Model)}
	for i, t := range r.Weights {
		if IsAdapter(t.Name) || len(t.Shape) < 2 {
			r.Weights[i] = t.Widened()
		}
	}
	return r, nil
}

// IsAdapter reports whether the name of a tensor is that of a LoRA matrix or of trainable tokens.
func IsAdapter(name string) bool { return strings.Contains(name, "/lora_kernel_") }

// contents holds the files of a directory by their relative paths. A file that is nil is written separately.
type contents map[string]io.WriterTo

// Export writes a directory that transformers, sentence-transformers or timm loads, with LoRA adapters merged into the weights. The
// notes say what the directory lacks.
func (r *Run) Export(dir string) (notes []string, err error) {
	tensors, notes, err := r.encodeWeights(false)
	if err != nil {
		return nil, err
	}
	config, err := r.config(tensors.DType)
	if err != nil {
		return nil, err
	}
	all := contents{weightsFile: tensors, ConfigFile: indented(config)}
	w := r.Preprocessing.Preprocess.Windows
	if w == nil || w.Model == nil || w.Model.Template == "" {
		return r.write(dir, all, notes)
	}
	m, err := FromConfig([]byte(config), Options{})
	if err != nil {
		return nil, err
	}
	all[modelfileName] = nil
	if notes, err = r.write(dir, all, notes); err != nil {
		return nil, err
	}
	text, warnings := modelfile(".", w, m.Length)
	kept, err := writeModelfile(filepath.Join(dir, modelfileName), text)
	return slices.Concat(notes, []string{m.gguf.importNote(w)}, warnings, kept), err
}

// write completes a model or an adapter with the files that both have, and writes it. It returns the notes with its own.
func (r *Run) write(dir string, all contents, notes []string) ([]string, error) {
	if info, err := os.Stat(dir); err == nil && os.SameFile(info, r.base.info) {
		return nil, fmt.Errorf("%s holds the model that the run started from, which the export would overwrite (specify a new directory)", dir)
	}
	if _, trained := checkpoint.Find(r.Weights, OutputLayer+"/bias"); trained && r.Head == Embedding {
		r.addEmbeddingHead(all)
		notes = append(notes, "the exported model computes embeddings; the trained head is in the folder "+OutputLayer+", as a Dense module of sentence-transformers")
	}
	if r.Preprocessing.BlendsImages() {
		notes = append(notes, "an image processor drops transparency, but in training, "+picture.BlendRule)
	}
	if err := r.addInputFiles(all); err != nil {
		return nil, err
	}
	return notes, writeDirectory(dir, all)
}

// ExportWeights writes the weights alone, under the names of the published file, which they can replace.
func (r *Run) ExportWeights(file string) (notes []string, err error) {
	content, notes, err := r.encodeWeights(true)
	if err != nil {
		return nil, err
	}
	return notes, files.Write(file, content)
}

// encodeWeights returns the weights as a safetensors file in the published layout.
func (r *Run) encodeWeights(originalNames bool) (file safetensors.Stream, notes []string, err error) {
	merged, err := r.merger()
	if err != nil {
		return file, nil, err
	}
	rows := slices.Clone(r.Tensors)
	var zeros []string
	for i, t := range rows {
		if originalNames {
			rows[i].Name = t.source()
		}
		if len(t.Ours) == 0 && len(t.Shape) > 0 {
			zeros = append(zeros, t.Name)
		}
	}
	if zeros != nil {
		notes = append(notes, "these tensors are not used by the model, and are written as zeros: "+field.FirstFew(zeros))
	}
	if r.Head == Embedding && originalNames && !r.Preprocessing.Preprocess.Embeds() { // Export writes it separately
		notes = append(notes, "the layer "+OutputLayer+" is dropped: with head: embedding, the exported model computes embeddings")
	}
	file = r.stream(rows, merged, cmp.Or(r.DType, "float32"))
	if r.DType == PublishedDType {
		if file.DType = r.base.dtype; file.DType == "" {
			err = fmt.Errorf("the dtype of %s is unknown without its directory (specify bfloat16, float16 or float32)", r.Name)
		}
	}
	return file, notes, err
}

// stream returns a file with the published tensors of some rows, one of which is in memory at a time. model returns the weights from which
// a row is taken.
func (r *Run) stream(rows []Tensor, model func(Tensor) []checkpoint.Tensor, dtype string) safetensors.Stream {
	file := safetensors.Stream{DType: dtype}
	for _, t := range rows {
		if t.Head { // the data determines its shape
			trained, _ := checkpoint.Find(r.Weights, t.Ours[0])
			t.Shape = reorder(trained.Shape, inverse(t.Axes))
		}
		file.Tensors = append(file.Tensors, safetensors.Lazy{Name: t.Name, Shape: t.Shape, Data: func() ([]float32, error) {
			x, err := t.published(r.unscaled(model(t)))
			return x.Data, err
		}})
	}
	return file
}

// unscaled returns a model with a copy of its output layer that predicts numeric targets in their original units.
func (r *Run) unscaled(model []checkpoint.Tensor) []checkpoint.Tensor {
	model = slices.Clone(model)
	scaleOutputs(model, r.Preprocessing, func(c dataset.Column) (scale, offset float64) { return c.Scale, c.Center })
	return model
}

// merger returns a function that adds the LoRA adapters of a row to a copy of its tensors, and returns the model with these.
func (r *Run) merger() (func(Tensor) []checkpoint.Tensor, error) {
	spec, err := r.Job.Network()
	if err != nil {
		return nil, err
	}
	net, err := build(nn.Spec{Layers: spec.Layers, Lora: spec.Lora, HoldFrozen: spec.Lora != nil}, shortInput(r.Preprocessing))
	if err != nil {
		return nil, err
	}
	for _, t := range slices.Concat(net.Tensors(), net.HeldTensors()) {
		if from, _ := checkpoint.Find(r.Weights, t.Name); !slices.Equal(from.Shape, t.Shape) {
			return nil, fmt.Errorf("the checkpoint has no tensor %s of shape %v", t.Name, t.Shape)
		}
	}
	if !net.HasAdapters() {
		return func(Tensor) []checkpoint.Tensor { return r.Weights }, nil
	}
	params := make([]float32, net.NumParams())
	for _, t := range tensorsOf(net, params) {
		from, _ := checkpoint.Find(r.Weights, t.Name)
		from.Values().CopyTo(t.Values())
	}
	return func(row Tensor) []checkpoint.Tensor {
		model := slices.Clone(r.Weights)
		for i, t := range model {
			if slices.Contains(row.Ours, t.Name) && (!t.Values().Quantized() || r.isAdapted(t.Name)) {
				model[i] = editable(t)
				net.MergeAdapter(t.Name, params, model[i].Data)
			}
		}
		return model
	}, nil
}

// isAdapted reports whether the layer of a tensor has an adapter.
func (r *Run) isAdapted(name string) bool {
	prefix := path.Dir(name) + "/lora_kernel_"
	return slices.ContainsFunc(r.Weights, func(t checkpoint.Tensor) bool { return strings.HasPrefix(t.Name, prefix) })
}

// Quantized reports whether the run has kept the quantized weights of its base.
func (r *Run) Quantized() bool {
	return slices.ContainsFunc(r.Weights, func(t checkpoint.Tensor) bool { return t.Values().Quantized() })
}

// TokenizerOf returns the subword tokenizer of a preprocessing, or nil. p may be nil.
func TokenizerOf(p *dataset.Preprocess) *tokenizer.Tokenizer {
	if t := p.Tokenizer(); t != nil {
		return t.Subwords
	}
	if p != nil && p.Windows != nil {
		return p.Windows.Tokenizer
	}
	return nil
}

// writeDirectory writes files into a directory. It fails if that has other files, since a framework might load them instead.
func writeDirectory(dir string, all contents) error {
	names := slices.Sorted(maps.Keys(all))
	for _, name := range names {
		if !filepath.IsLocal(name) {
			return fmt.Errorf("%s: the path leads out of the directory", name)
		}
		if err := files.Root(dir).CheckNoLinks(filepath.Dir(name)); err != nil { // a linked file is only replaced
			return err
		}
	}
	present, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range present {
		harmless := strings.HasPrefix(e.Name(), ".") || strings.HasPrefix(e.Name(), modelfileName+oldSuffix)
		if !harmless && !slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name+"/", e.Name()+"/") }) {
			return fmt.Errorf("%s already contains %s, which is no part of this export (specify a new directory)", dir, e.Name())
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool { return all[name] == nil })
	turn := map[string]int{ConfigFile: 1} // a new directory has the whole model when it can be loaded
	slices.SortStableFunc(names, func(a, b string) int { return turn[a] - turn[b] })
	for _, name := range names {
		if err := files.Write(filepath.Join(dir, name), all[name]); err != nil {
			return err
		}
	}
	return nil
}

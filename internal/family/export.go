package family

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/tokenizer"
	"github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// embeddingHeadNote says where addEmbeddingHead puts the head.
const embeddingHeadNote = "the exported model computes embeddings; the trained head is in the folder " + OutputLayer + ", as a Dense module of sentence-transformers"

// The names of the files of an export that a run does not keep as text.
const (
	weightsFile   = "model.safetensors"
	tokenizerFile = "tokenizer.json"
	modelfileName = "Modelfile"
	oldModelfile  = modelfileName + ".old" // followed by a number if there are several
)

// Run is a published model after fine-tuning.
type Run struct {
	Origin
	Job           *job.Maths
	Preprocessing *dataset.Preprocessing // never nil
	Weights       []checkpoint.Tensor    // under dlnode's names, with LoRA adapters; shared with the checkpoint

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
	if data == nil || data.Preprocess == nil {
		return nil, errors.New("the run was trained on data without preprocessing, so it has neither a tokenizer nor an image processor to export")
	}
	return &Run{Origin: *o, Job: m, Preprocessing: data, Weights: snap.Model}, nil
}

// Export writes a directory that transformers, sentence-transformers or timm loads, with LoRA adapters merged into the weights. The
// notes say what the directory lacks.
func (r *Run) Export(dir string) (notes []string, err error) {
	if err := r.base.protect(dir); err != nil {
		return nil, err
	}
	all, err := r.inputFiles()
	if err != nil {
		return nil, err
	}
	tensors, notes, err := r.encodeWeights(false)
	if err != nil {
		return nil, err
	}
	config, err := r.config(tensors.DType)
	if err != nil {
		return nil, err
	}
	all[weightsFile], all[ConfigFile] = tensors, indented(config)
	if r.Head == Embedding {
		if err := r.addEmbeddingHead(all); err != nil {
			return nil, err
		}
		notes = append(notes, embeddingHeadNote)
	}
	if w := r.Preprocessing.Preprocess.Windows; w != nil && w.Model != nil && w.Model.Template != "" {
		text, warnings := modelfile(w)
		all[modelfileName], notes = strings.NewReader(text), append(notes, warnings...)
		if err := checkDirectory(dir, all); err != nil {
			return nil, err
		}
		if kept, err := keepModelfile(dir, text); err != nil {
			return nil, err
		} else if kept != "" {
			notes = append(notes, "the previous Modelfile differs from the new one, and is kept as "+kept)
		}
	}
	return notes, writeDirectory(dir, all)
}

// ExportWeights writes the weights alone, under the names of the published file, which they can replace.
func (r *Run) ExportWeights(file string) (notes []string, err error) {
	content, notes, err := r.encodeWeights(true)
	if err != nil {
		return nil, err
	}
	return notes, writeFile(file, content)
}

// encodeWeights returns the weights as a safetensors file in the published layout.
func (r *Run) encodeWeights(originalNames bool) (file safetensors.Stream, notes []string, err error) {
	model, err := r.merged()
	if err != nil {
		return file, nil, err
	}
	scaleOutputs(model, r.Preprocessing, func(c dataset.Column) (scale, offset float64) { return c.Scale, c.Center })
	var zeros []string
	for _, t := range r.Tensors {
		x := safetensors.Lazy{Name: t.Name, Shape: t.Shape, Data: func() ([]float32, error) {
			x, err := t.published(model)
			return x.Data, err
		}}
		if t.Head { // the data determines its shape
			trained, err := t.published(model)
			if err != nil {
				return file, nil, err
			}
			x.Shape = trained.Shape
		}
		if originalNames {
			x.Name = t.source()
		}
		if file.Tensors = append(file.Tensors, x); len(t.Ours) == 0 && len(t.Shape) > 0 {
			zeros = append(zeros, t.Name)
		}
	}
	if zeros != nil {
		notes = append(notes, "these tensors are not used by the model, and are written as zeros: "+abbreviate(zeros))
	}
	if r.Head == Embedding && originalNames { // Export writes it separately
		notes = append(notes, "the layer "+OutputLayer+" is dropped: with head: embedding, the exported model computes embeddings")
	}
	file.DType, err = r.dtype()
	return file, notes, err
}

// dtype returns the dtype of the exported weights.
func (r *Run) dtype() (string, error) {
	switch {
	case r.DType != PublishedDType:
		return cmp.Or(r.DType, "float32"), nil
	case r.base.dtype == "":
		return "", fmt.Errorf("the dtype of %s is unknown without its directory (specify bfloat16, float16 or float32)", r.Name)
	}
	return r.base.dtype, nil
}

// merged returns a copy of the weights in which the LoRA adapters are added to their kernels.
func (r *Run) merged() ([]checkpoint.Tensor, error) {
	spec, err := r.Job.Network()
	if err != nil {
		return nil, err
	}
	net, err := build(nn.Spec{Layers: spec.Layers, Lora: spec.Lora}, shortInput(r.Preprocessing))
	if err != nil {
		return nil, err
	}
	params := make([]float32, net.NumParams())
	model := tensorsOf(net, params)
	for _, t := range model {
		from, _ := checkpoint.Find(r.Weights, t.Name)
		if !slices.Equal(from.Shape, t.Shape) {
			return nil, fmt.Errorf("the checkpoint has no tensor %s of shape %v", t.Name, t.Shape)
		}
		copy(t.Data, from.Data)
	}
	net.MergeAdapters(params)
	return model, nil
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

// keepModelfile copies the Modelfile in dir, which the user may have edited, if it differs from text. It returns the path of the copy, or "".
func keepModelfile(dir, text string) (string, error) {
	old, err := os.ReadFile(filepath.Join(dir, modelfileName))
	if errors.Is(err, fs.ErrNotExist) || err == nil && string(old) == text {
		return "", nil
	} else if err != nil {
		return "", err
	}
	for path, n := filepath.Join(dir, oldModelfile), 2; ; path, n = filepath.Join(dir, fmt.Sprint(oldModelfile, n)), n+1 {
		if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
			return path, writeFile(path, bytes.NewReader(old))
		} else if err != nil {
			return "", err
		}
	}
}

// checkDirectory fails if dir has other files than those of content, since a framework might load them instead.
func checkDirectory(dir string, content map[string]io.WriterTo) error {
	names := slices.Sorted(maps.Keys(content))
	if i := slices.IndexFunc(names, func(name string) bool { return !filepath.IsLocal(name) }); i >= 0 {
		return fmt.Errorf("%s: the path leads out of the directory", names[i])
	}
	present, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range present {
		harmless := strings.HasPrefix(e.Name(), ".") || strings.HasPrefix(e.Name(), oldModelfile)
		if !harmless && !slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name+"/", e.Name()+"/") }) {
			return fmt.Errorf("%s already contains %s, which is no part of this export (specify a new directory)", dir, e.Name())
		}
	}
	return nil
}

// writeDirectory writes files by their relative paths, after checkDirectory. It writes config.json last, so that a new directory is
// complete if it can be loaded.
func writeDirectory(dir string, content map[string]io.WriterTo) error {
	if err := checkDirectory(dir, content); err != nil {
		return err
	}
	names := slices.Sorted(maps.Keys(content))
	if i := slices.Index(names, ConfigFile); i >= 0 {
		names = append(slices.Delete(names, i, i+1), ConfigFile)
	}
	for _, name := range names {
		if err := writeFile(filepath.Join(dir, name), content[name]); err != nil {
			return err
		}
	}
	return nil
}

// writeFile creates or replaces a file atomically.
func writeFile(path string, content io.WriterTo) (err error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	temp, release, err := files.Temp(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	f, err := os.Create(temp)
	if err != nil {
		return err
	}
	_, err = content.WriteTo(f)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(temp, path)
}

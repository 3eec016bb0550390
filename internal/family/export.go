package family

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/checkpoint/safetensors"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/tokenizer"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// The names of the files of an export that a run does not keep as text.
const (
	weightsFile   = "model.safetensors"
	tokenizerFile = "tokenizer.json"
)

// Run is a published model after fine-tuning.
type Run struct {
	Origin
	Job           *job.Maths
	Preprocessing *dataset.Preprocessing // never nil
	Weights       []checkpoint.Tensor    // under dlnode's names, with LoRA adapters; shared with the checkpoint
}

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
	return &Run{*o, m, data, snap.Model}, nil
}

// Export writes a directory that transformers, sentence-transformers or timm loads, with LoRA adapters merged into the weights. The
// notes say what the directory lacks.
func (r *Run) Export(dir string) (notes []string, err error) {
	all, err := r.settings()
	if err != nil {
		return nil, err
	}
	if all[weightsFile], notes, err = r.encodeWeights(false); err != nil {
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
	return notes, writeFile(file, content)
}

// encodeWeights returns the weights as a safetensors file in the published layout.
func (r *Run) encodeWeights(originalNames bool) (_ io.WriterTo, notes []string, err error) {
	model, err := r.merged()
	if err != nil {
		return nil, nil, err
	}
	scaleOutputs(model, r.Preprocessing, func(c dataset.Column) (scale, offset float64) { return c.Scale, c.Center })
	var all []checkpoint.Tensor
	var zeros []string
	for _, t := range r.Tensors {
		x, err := t.published(model)
		if err != nil {
			return nil, nil, err
		}
		if originalNames {
			x.Name = t.source()
		}
		if all = append(all, x); len(t.Ours) == 0 && len(t.Shape) > 0 {
			zeros = append(zeros, t.Name)
		}
	}
	if zeros != nil {
		notes = append(notes, "these tensors are not used by the model, and are written as zeros: "+abbreviate(zeros))
	}
	if r.Head == Embedding {
		notes = append(notes, "the layer "+OutputLayer+" is dropped: with head: embedding, the exported model computes embeddings")
	}
	content, err := safetensors.NewEncoderWithMetadata(all, map[string]string{"format": "pt"})
	return content, notes, err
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

// settings returns all files of an export but the weights, by their paths.
func (r *Run) settings() (map[string]io.WriterTo, error) {
	texts := maps.Clone(r.Files)
	var err error
	if texts[ConfigFile], err = edited(texts[ConfigFile], r.headSettings()); err != nil {
		return nil, err
	}
	if t := r.Preprocessing.Preprocess.Tokenizer(); t != nil && r.Head == Classifier { // so that it truncates texts as the run did
		texts[tokenizerConfigFile], err = edited(cmp.Or(texts[tokenizerConfigFile], "{}"), map[string]any{"model_max_length": t.MaxLen})
		if err != nil {
			return nil, err
		}
	}
	all := map[string]io.WriterTo{}
	for name, text := range texts {
		content := &bytes.Buffer{}
		if path.Ext(name) != ".json" || json.Indent(content, []byte(text+"\n"), "", "  ") != nil {
			content = bytes.NewBufferString(text)
		}
		all[name] = content
	}
	more, err := tokenizerFiles(r.Preprocessing.Preprocess)
	for name, content := range more {
		all[name] = bytes.NewReader(content)
	}
	return all, err
}

// tokenizerFiles returns the files that hold the tokenizer of a preprocessing, and for a language model its other settings.
func tokenizerFiles(p *dataset.Preprocess) (map[string][]byte, error) {
	if p.Windows != nil {
		return p.Windows.Files()
	}
	t := TokenizerOf(p)
	if t == nil {
		return nil, nil
	}
	content, err := t.MarshalJSON()
	return map[string][]byte{tokenizerFile: content}, err
}

// headSettings returns the values of config.json that describe the trained classifier.
func (r *Run) headSettings() map[string]any {
	bias, _ := checkpoint.Find(r.Weights, OutputLayer+"/bias")
	outputs, labels := len(bias.Data), outputLabels(r.Preprocessing)
	switch {
	case r.Head != Classifier:
		return nil
	case outputs == 1 && len(labels) == 2:
		labels = labels[1:] // the probability of the second class
	case outputs != len(labels):
		labels = nil
		for i := range outputs {
			labels = append(labels, "LABEL_"+strconv.Itoa(i))
		}
	}
	if r.Type == timmType {
		return map[string]any{"num_classes": outputs, "label_names": labels, "label_descriptions": nil}
	}
	names, ids := map[string]string{}, map[string]int{}
	for i, label := range labels {
		names[strconv.Itoa(i)], ids[label] = label, i
	}
	activation := outputActivation(r.Job.Loss)
	edits := map[string]any{"id2label": names, "label2id": ids, "problem_type": problemTypes[activation], "num_labels": nil, "_num_labels": nil}
	if r.Preprocessing.Preprocess.Tokenizer() != nil {
		edits[oldActivationKey], edits["sentence_transformers"] = nil, nil
		if activation == "linear" { // a cross-encoder applies a sigmoid by default
			edits["sentence_transformers"] = map[string]string{"activation_fn": identityModule}
		}
	}
	return edits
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

// writeDirectory writes files by their relative paths. It fails if dir has others, since a framework might load them instead. It writes
// config.json last, so that a new directory is complete if it can be loaded.
func writeDirectory(dir string, content map[string]io.WriterTo) error {
	names := slices.Sorted(maps.Keys(content))
	if i := slices.IndexFunc(names, func(name string) bool { return !filepath.IsLocal(name) }); i >= 0 {
		return fmt.Errorf("%s: the path leads out of the directory", names[i])
	}
	present, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range present {
		if !strings.HasPrefix(e.Name(), ".") && !slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name+"/", e.Name()+"/") }) {
			return fmt.Errorf("%s already contains %s, which is no part of this export (specify a new directory)", dir, e.Name())
		}
	}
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

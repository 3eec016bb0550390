package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/dlnode/dlnode/cmd/dlnode/internal/draft"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/nn"
)

// publishedModel returns the published model that path refers to, if it is a directory, a config.json, or a name on the Hub. dir is
// where its job is written by default.
func publishedModel(path string) (model, dir string, ok bool) {
	switch info, err := os.Stat(path); {
	case filepath.Base(path) == family.ConfigFile:
		return filepath.Dir(path), filepath.Dir(path), true
	case filepath.Ext(path) != ".onnx" && hub.IsName(path, ""):
		name, _, _ := strings.Cut(path, "@")
		return path, filepath.Base(name), true
	default:
		return path, path, err == nil && info.IsDir()
	}
}

// importPublished writes the job of dlnode init --from into dir, with placeholders for the data. The model's files stay where they are.
func (m *Main) importPublished(ctx context.Context, model, dir string) error {
	if !locate.IsPublished(model) {
		if _, noRun := findCheckpoints(model); noRun == nil {
			return exit(codeData, fmt.Errorf("%s: this is a dlnode run (to start from its weights, add weights: {from: %[1]s} to a job)", model))
		}
		return exit(codeData, fmt.Errorf("%s: expected an ONNX file, or a directory with the %s of a Hugging Face model", model, family.ConfigFile))
	}
	base, err := m.openBase(ctx, model)
	if err != nil {
		return err
	}
	d := base.placeholder()
	d.Name, d.File = runName(dir), filepath.Join(dir, importedJob)
	if _, err := os.Lstat(d.File); err == nil {
		return usage("%s already exists: specify another directory after %s", d.File, model)
	}
	text, err := base.job(ctx, d)
	if err != nil {
		return err
	}
	if err := errors.Join(os.MkdirAll(dir, 0o755), writeNew(d.File, []byte(text))); err != nil {
		return err
	}
	_, err = fmt.Fprintf(m.Stdout, "%s: fine-tunes a model of type %s. %s.\nSet the job's data field to your dataset, then start training:\n"+
		"  dlnode launch -n 1 --dir runs/%s %[1]s\n", d.File, base.Type, d.Notes[0], d.Name)
	return err
}

// placeholder describes data that suits the model and its head. Its note says what becomes of the head.
func (b baseModel) placeholder() draft.Data {
	d := draft.Data{Info: dataset.Info{Target: 1, Classes: 2}, Notes: []string{b.headNote()}}
	switch {
	case b.input() == languageInput && b.Preprocessing.Preprocess.Windows.Model.Template != "":
		d.Spec = b.chats("chats.jsonl")
	case b.input() == languageInput:
		d.Spec = &dataset.Corpus{Path: "text.txt", SequenceLength: min(b.Length, textLength)}
	case b.input() == imageInput:
		d.Spec = &dataset.ImageFolder{Folder: dataset.Folder{Path: "photos", OnBroken: "fail"}}
	case b.Outputs > 0 && !strings.HasPrefix(b.Loss, "sparse_"): // scores, or several labels
		table := &dataset.TextCSV{Text: "text", Label: "label", Options: b.textOptions()}
		table.Table = dataset.Table{Path: "texts.csv", Header: true, Delimiter: "auto", OnBroken: "fail"}
		if !nn.Regression(b.Loss) {
			table.MultiLabel = ";"
		}
		d.Spec, d.Info.Classes = table, 0
	default:
		d.Spec = &dataset.TextFolder{Folder: dataset.Folder{Path: "texts", OnBroken: "fail"}, Options: b.textOptions()}
	}
	return d
}

// headNote says what a run does with the model's head.
func (b baseModel) headNote() string {
	switch {
	case b.Head == family.Language:
		return "The model keeps its language modeling head"
	case b.Outputs == 0:
		return "The model has no classifier for whole samples, so a new one is trained and any other head is dropped"
	case b.Outputs == 1:
		return "The model keeps its trained head, which predicts a score"
	case b.Labels == nil:
		return fmt.Sprintf("The model's trained head has no names for its %d classes, so it is replaced", b.Outputs)
	}
	return fmt.Sprintf("The model keeps its trained head if the data has only its classes (%s), and gets a new head otherwise", diag.List(b.Labels))
}

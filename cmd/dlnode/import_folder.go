package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/dlnode/dlnode/cmd/dlnode/internal/draft"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/family"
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

// checkModelPath returns an error if the path of a Hugging Face model does not exist. Users may pass a Hub name, as in Python.
func checkModelPath(path string) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return nil // whoever reads it reports other errors
	}
	name := path
	if !hubName.MatchString(name) {
		name = "sentence-transformers/all-MiniLM-L6-v2"
	}
	dir := filepath.Base(name)
	return exit(codeData, fmt.Errorf("%s: no such directory (download the model first, for example with `hf download %s --local-dir %s`)", path, name, dir))
}

// hubName matches OWNER/MODEL.
var hubName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]*/[A-Za-z0-9][\w.-]*$`)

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
	folder := dataset.Folder{Path: "texts", OnBroken: "fail"}
	d := draft.Data{Spec: &dataset.TextFolder{Folder: folder, Options: b.textOptions()}, Info: dataset.Info{Target: 1, Classes: 2}}
	note := "The model has no classifier for whole samples, so a new one is trained and any other head is dropped"
	switch {
	case b.Head == family.Language:
		note = "The model keeps its language modeling head"
	case b.Outputs == 1:
		note = "The model keeps its trained head, which predicts a score"
	case b.Outputs > 1:
		note = fmt.Sprintf("The model keeps its trained head if the data has its %d classes (%s), and gets a new head otherwise", b.Outputs, diag.List(b.Labels))
	}
	switch d.Notes = []string{note}; {
	case b.Head == family.Language && b.Preprocessing.Preprocess.Windows.Model.Template != "":
		d.Spec = b.chats("chats.jsonl")
	case b.Head == family.Language:
		d.Spec = &dataset.Corpus{Path: "text.txt", SequenceLength: min(b.Length, textLength)}
	case b.input() == imageInput:
		folder.Path = "photos"
		d.Spec = &dataset.ImageFolder{Folder: folder}
	case b.Outputs == 1:
		table := dataset.Table{Path: "texts.csv", Header: true, Delimiter: "auto", OnBroken: "fail"}
		d.Spec, d.Info.Classes = &dataset.TextCSV{Table: table, Text: "text", Label: "label", Options: b.textOptions()}, 0
	}
	return d
}

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"github.com/dlnode/dlnode/exchange/transformers"
	"github.com/dlnode/dlnode/job"
)

// modelFolder returns the directory of a model that Hugging Face's library has saved, if path is one or its config.json.
func modelFolder(path string) (folder string, ok bool) {
	if filepath.Base(path) == transformers.ConfigFile {
		return filepath.Dir(path), true
	}
	info, err := os.Stat(path)
	return path, err == nil && info.IsDir()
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

// importFolder writes a job file for a model of Hugging Face into dir. Tokenizer and weights stay where they are.
func (m *Main) importFolder(folder, dir string) error {
	model, err := transformers.ReadFolder(folder)
	if errors.Is(err, fs.ErrNotExist) {
		if _, noRun := findCheckpoints(folder); noRun == nil {
			return exit(codeData, fmt.Errorf("%s: this is a dlnode run (to start from its weights, add weights: {from: %[1]s} to a job)", folder))
		}
		return exit(codeData, fmt.Errorf("%s: expected an ONNX file, or a directory with the %s of a Hugging Face model", folder, transformers.ConfigFile))
	}
	if err != nil {
		return exit(codeData, err)
	}
	weights, err := transformers.WeightsIn(folder)
	if err != nil {
		return exit(codeData, err)
	}
	text := filepath.Join(dir, importedJob)
	if _, err := os.Lstat(text); err == nil {
		return usage("%s already exists: specify another directory after %s", text, folder)
	}
	name := runName(dir)
	command := fmt.Sprintf("dlnode launch -n 1 --dir runs/%s %s", name, text)
	content := model.Job(name, filepath.ToSlash(folder), filepath.ToSlash(weights), command)
	if _, err := job.Parse("the new job", []byte(content)); err != nil {
		return fmt.Errorf("%w\nThis is a bug in dlnode import, please report it", err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := writeNew(text, []byte(content)); err != nil {
		return err
	}
	_, err = fmt.Fprintf(m.Stdout, "%s: %d layers, for texts of up to %d tokens\nSet the job's data field to your dataset, then start training:\n  %s\n",
		text, len(model.Layers), model.Length, command)
	return err
}

package samples

import (
	"bufio"
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
)

// The kinds of input files.
const (
	imageKind = "image" // one image
	textKind  = "text"  // one text
	linesKind = "lines" // one text per line
	csvKind   = "csv"   // one sample per row
	tsvKind   = "tsv"   // likewise, tab-separated
	idxKind   = "idx"   // 8-bit images
	npyKind   = "npy"   // NumPy arrays
	jsonKind  = "json"  // arrays of numbers, or objects that are the rows of a table
)

// Kinds lists the values of Reader.Kind.
var Kinds = []string{imageKind, textKind, linesKind, csvKind, tsvKind, idxKind, npyKind, jsonKind}

// extensions are the file name extensions of each kind.
var extensions = map[string][]string{
	imageKind: dataset.PictureExtensions(),
	textKind:  {".txt"},
	csvKind:   {".csv", ".xlsx", ".parquet"},
	tsvKind:   {".tsv", ".tab"},
	idxKind:   {".idx"},
	npyKind:   {".npy", ".npz"},
	jsonKind:  {".json", ".jsonl", ".ndjson"},
}

// directoryExtensions returns the extensions of the files that are read from a directory.
func directoryExtensions(kind string) []string {
	switch kind {
	case linesKind:
		return extensions[textKind]
	case csvKind, tsvKind:
		return slices.Concat(extensions[csvKind], extensions[tsvKind], []string{".jsonl", ".ndjson"})
	}
	return extensions[kind]
}

// kindOfName infers the kind of a file from its extension. It returns "" for an unknown extension.
func kindOfName(name string) string {
	ext := filepath.Ext(strings.TrimSuffix(strings.ToLower(name), ".gz"))
	for _, kind := range Kinds {
		if slices.Contains(extensions[kind], ext) {
			return kind
		}
	}
	return ""
}

// sniff infers the kind of a file from its first bytes.
func (r *Reader) sniff(b *bufio.Reader) string {
	head, _ := b.Peek(dataset.PictureHead) // an error recurs when the file is read
	switch trained := trainedOn(r.Preprocessing); {
	case bytes.HasPrefix(head, []byte("\x93NUMPY")):
		return npyKind
	case dataset.IsPicture(head):
		return imageKind
	case trained == textKind || trained == csvKind:
		return trained
	case len(head) > 2 && (head[0] == 0 && head[2] != 0 || head[0] == 0x1f): // IDX, gzip
		return idxKind
	case len(head) > 0 && trained == imageKind && !bytes.HasPrefix(bytes.TrimSpace(head), []byte("[")):
		return imageKind // the image decoder reports the error
	}
	return jsonKind
}

// startsWith reports whether the input starts with one of the prefixes, apart from whitespace and a byte order mark.
func startsWith(b *bufio.Reader, prefixes ...string) bool {
	head, _ := b.Peek(256) // an error recurs when the file is read
	text := strings.Join(strings.Fields(strings.TrimPrefix(string(head), "\ufeff")), "")
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(text, p) })
}

// takesTables reports whether the model accepts the rows of a table.
func (r *Reader) takesTables() bool {
	return trainedOn(r.Preprocessing) == csvKind || trainedOn(r.Preprocessing) == textKind
}

// noColumns returns the error for Reader.Keep with a file that is not a table.
func noColumns(path, kind string) error {
	return inference.Incompatible(fmt.Errorf("%s: FileOptions.Keep requires a table, but the file is of kind %s", path, kind))
}

// trainedOn returns the kind of a model's training data.
func trainedOn(p *dataset.Preprocessing) string {
	switch {
	case p == nil || p.Preprocess == nil || p.Preprocess.Windows != nil:
		return jsonKind
	case p.Preprocess.Image != nil:
		return imageKind
	case p.Preprocess.Text != nil:
		return textKind
	}
	return csvKind
}

// isLanguage reports whether p belongs to a language model. p may be nil.
func isLanguage(p *dataset.Preprocessing) bool {
	return p != nil && p.Preprocess != nil && p.Preprocess.Windows != nil
}

// needsTokens returns the error for a file of texts or chats, since a language model predicts only from token IDs.
func (r *Reader) needsTokens(path string) error {
	return inference.Incompatible(fmt.Errorf("%s: %s is a language model: use Model.Generate, or Model.Evaluate on %[1]s to compute the loss",
		path, r.ModelName))
}

// TrainingData names a model's training data for messages. p may be nil.
func TrainingData(p *dataset.Preprocessing) string {
	if isLanguage(p) {
		return "a text corpus"
	}
	return map[string]string{jsonKind: "numeric arrays", imageKind: "images", textKind: "texts", csvKind: "tables"}[trainedOn(p)]
}

// checkKind returns an error that matches inference.ErrIncompatible unless the model accepts a kind of file.
func (r *Reader) checkKind(path, kind string) error {
	p, accepted := r.Preprocessing, []string{idxKind, jsonKind}
	switch trainedOn(p) {
	case imageKind:
		accepted = []string{imageKind, idxKind, jsonKind}
	case textKind:
		accepted = []string{textKind, linesKind, csvKind, tsvKind, jsonKind}
	case csvKind:
		accepted = []string{csvKind, tsvKind, jsonKind}
		if p.TakesImages() {
			accepted = append(accepted, imageKind)
		}
	}
	if _, ok := r.Job.Data.(*dataset.NPZ); ok {
		accepted = append(accepted, npyKind)
	}
	switch {
	case len(r.Keep) > 0 && !slices.Contains([]string{csvKind, tsvKind, jsonKind}, kind):
		return noColumns(path, kind)
	case slices.Contains(accepted, kind):
		return nil
	case isLanguage(p):
		return r.needsTokens(path)
	}
	return inference.Incompatible(fmt.Errorf("%s: the file is of kind %s, but %s was trained on %s (accepted kinds: %s)",
		path, kind, r.ModelName, TrainingData(p), strings.Join(accepted, ", ")))
}

package samples

import (
	"bufio"
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/feed"
	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/engine/inference"
)

// linesKind is the kind of a file with one text per line. The other kinds are those of package source.
const linesKind = "lines"

// Kinds lists the values of Reader.Kind.
var Kinds = []string{source.Image, source.Text, linesKind, source.CSV, source.TSV, source.IDX, source.NPY, source.JSON}

// tableKinds lists the kinds of files that may be tables.
var tableKinds = []string{source.CSV, source.TSV, source.JSON}

// directoryExtensions returns the extensions of the files that are read from a directory.
func directoryExtensions(kind string) []string {
	switch kind {
	case linesKind:
		return source.Extensions[source.Text]
	case source.CSV, source.TSV:
		return source.TableExtensions
	}
	return source.Extensions[kind]
}

// sniff infers the kind of a file from its first bytes.
func (r *Reader) sniff(b *bufio.Reader) string {
	head := feed.Head(b, picture.HeadBytes)
	switch trained := trainedOn(r.Preprocessing); {
	case bytes.HasPrefix(head, []byte("\x93NUMPY")):
		return source.NPY
	case picture.IsImage(head):
		return source.Image
	case trained == source.Text || trained == source.CSV:
		return trained
	case len(head) > 2 && (head[0] == 0 && head[2] != 0 || head[0] == 0x1f): // IDX, gzip
		return source.IDX
	case isLanguage(r.Preprocessing) && !startsWith(b, "{", "["):
		return linesKind
	case len(head) > 0 && trained == source.Image && !bytes.HasPrefix(bytes.TrimSpace(head), []byte("[")):
		return source.Image // the image decoder reports the error
	}
	return source.JSON
}

// startsWith reports whether the input starts with one of the prefixes, apart from whitespace and a byte order mark.
func startsWith(b *bufio.Reader, prefixes ...string) bool {
	head := feed.Head(b, 256)
	text := strings.Join(strings.Fields(strings.TrimPrefix(string(head), "\ufeff")), "")
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(text, p) })
}

// takesTables reports whether the model accepts the rows of a table.
func (r *Reader) takesTables() bool {
	return trainedOn(r.Preprocessing) == source.CSV || trainedOn(r.Preprocessing) == source.Text || isLanguage(r.Preprocessing)
}

// noColumns returns the error for Reader.Keep with a file that is not a table.
func noColumns(path, kind string) error {
	return inference.Incompatible(fmt.Errorf("%s: FileOptions.Keep requires a table, but the file is of kind %s", path, kind))
}

// trainedOn returns the kind of a model's training data.
func trainedOn(p *dataset.Preprocessing) string {
	switch {
	case p == nil || p.Preprocess.TakesNumbers() || p.Preprocess.Windows != nil:
		return source.JSON
	case p.Preprocess.Image != nil:
		return source.Image
	case p.Preprocess.Text != nil:
		return source.Text
	}
	return source.CSV
}

// isLanguage reports whether p belongs to a language model. p may be nil.
func isLanguage(p *dataset.Preprocessing) bool {
	return p != nil && p.Preprocess != nil && p.Preprocess.Windows != nil
}

// isTagger reports whether p belongs to a model that finds entities. p may be nil.
func isTagger(p *dataset.Preprocessing) bool { return trainedOn(p) == source.Text && p.Sequence }

// TrainingData names a model's training data for messages. p may be nil.
func TrainingData(p *dataset.Preprocessing) string {
	if isLanguage(p) {
		return "a text corpus"
	}
	return map[string]string{source.JSON: "numeric arrays", source.Image: "images", source.Text: "texts", source.CSV: "tables"}[trainedOn(p)]
}

// checkKind returns an error that matches inference.ErrIncompatible unless the model accepts a kind of file.
func (r *Reader) checkKind(path, kind string) error {
	p, accepted := r.Preprocessing, []string{source.IDX, source.JSON}
	switch trainedOn(p) {
	case source.Image:
		accepted = []string{source.Image, source.IDX, source.JSON}
	case source.Text:
		accepted = []string{source.Text, linesKind, source.CSV, source.TSV, source.JSON}
	case source.CSV:
		accepted = []string{source.CSV, source.TSV, source.JSON}
		if p.TakesImages() {
			accepted = append(accepted, source.Image)
		}
	}
	if isLanguage(p) {
		accepted = append(accepted, source.Text, linesKind, source.CSV, source.TSV)
	}
	if own := trait.Of(r.Job.Data).Format; own.Read != nil {
		accepted = append(accepted, own.Name)
	}
	switch {
	case len(r.Keep) > 0 && !slices.Contains(tableKinds, kind):
		return noColumns(path, kind)
	case slices.Contains(accepted, kind):
		return nil
	}
	what := "of kind " + kind
	if kind == source.CSV { // also the kind of Parquet files and workbooks
		what = "a table"
	}
	return inference.Incompatible(fmt.Errorf("%s: the file is %s, but %s was trained on %s (accepted kinds: %s)",
		path, what, r.ModelName, TrainingData(p), strings.Join(accepted, ", ")))
}

package dataset

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tagged"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Tagged reads texts with named entities, for fine-tuning a published encoder. The format of each file is detected: CoNLL, a table of
// words or of sentences with their tags, or texts with the character spans that doccano and Label Studio export. Tags may be in IO,
// IOB1, IOB2, BIOES or BILOU.
//
// The first token of each word is labeled, and the loss is the mean over all words in the global batch. A long text becomes several
// overlapping windows, which stay on one side of a split.
type Tagged struct {
	Table    `yaml:",inline"`
	RowOrder `yaml:",inline"`
	Text     string   `yaml:"text" json:"text"`           // name of the column of words or texts; in a CoNLL file, its number from 1; detected by default
	Tags     string   `yaml:"tags" json:"tags"`           // name or number of the column of tags or spans; detected by default
	TagNames []string `yaml:"tag_names" json:"tag_names"` // names of the tags 0, 1, 2, … of a table; by default those that a Parquet file stores
	MaxLen   int      `yaml:"maxlen" json:"maxlen"`       // number of tokens in a window
}

func newTagged() *Tagged { return &Tagged{Table: tableDefaults(), MaxLen: 128} }

// Kind returns "tagged".
func (*Tagged) Kind() string { return "tagged" }

func (t *Tagged) descriptor() descriptor {
	d := t.describe()
	d.Set = trait.Set{Samples: trait.Tagged, Length: &t.MaxLen, Fields: t.jobFields}
	d.open, d.adopts, d.rows = t.open, t.acceptedPart, t.tableSource
	d.forPath, d.openFor, d.detect, d.rank = t.forPath, t.openFor, detectTagged, ownFormat
	return d
}

func (t *Tagged) jobFields(bool) trait.Fields {
	f := t.fields()
	f.Add("text", t.Text, "the column of words or texts")
	f.Add("tags", t.Tags, "the column of tags or spans")
	f.Add("maxlen", t.MaxLen, "texts with more tokens are split into windows")
	addSplit(&f, t.TestSplit, t.OnBroken)
	return f
}

// Validate implements [Spec].
func (t *Tagged) Validate() error {
	return errors.Join(t.check(), field.Between("maxlen", t.MaxLen, 8, maxSequence))
}

// Tagged reports whether x is a text, and y has the tag of each word at its first token and [Padding] elsewhere.
func (i Info) Tagged() bool { return i.Sequence && i.Preprocess != nil && i.Preprocess.Text != nil }

// reading returns the options for the files of a source.
func (t *Tagged) reading(src *source.Table) tagged.Options {
	return tagged.Options{Text: t.Text, Tags: t.Tags, TagNames: t.TagNames, Filter: src.Filter, Format: src.Format, TempDir: src.TempDir}
}

func (t *Tagged) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	m := env.Fitted
	if m == nil || m.Preprocess.Text == nil || m.Preprocess.Text.Subwords == nil {
		return nil, nil, errors.New("tagged texts need the tokenizer of a published encoder (name one in the job's field pretrained)")
	}
	return decodeRecords(ctx, env, t, nil, (&taggedWriter{tokenizer: m.Preprocess.Text, tags: m.ClassNames}).fill)
}

func (t *Tagged) tableSource(env Env, other *Other) (*source.Table, error) {
	src, err := t.sourceFor(tableUse{order: t.RowOrder}, env, other)
	src.Conversion, src.AnyKeys = t.reading(src).Conversion(), true
	return src, err
}

func (t *Tagged) acceptedPart(m *Preprocessing) *Preprocessing {
	return m.forTexts(text.Options{MaxLen: t.MaxLen})
}

func (t *Tagged) forPath(o *Other, path string, _ Spec) Spec {
	if !o.Like.Tagged() {
		return nil
	}
	spec := *t
	spec.Table = t.at(path)
	spec.Encoding = ""
	return &spec
}

func (*Tagged) openFor(ctx context.Context, env Env, o *Other) (train, test Dataset, err error) {
	if !o.Like.Tagged() {
		return nil, nil, o.wrongKind("tagged texts")
	}
	return decodeRecords(ctx, env, o, nil, (&taggedWriter{tokenizer: o.steps().Text, tags: o.Like.ClassNames, part: o.Part}).fill)
}

// entitiesTask is the [Hints.Task] for tagged texts.
const entitiesTask = "entities"

// detectTagged leaves a note if other data has entities too. Files that can't be read count as other data, whose reader reports them.
func detectTagged(ctx context.Context, p *probe) (*Guess, error) {
	asked := p.Task == entitiesTask
	otherModel := (p.Input == languageInput && filepath.Ext(p.path) != ".conll") || p.Input == "image"
	if !asked && (p.Task != "" || otherModel) {
		return nil, nil
	}
	spec := newTagged()
	spec.Path, spec.Encoding, spec.Where, spec.Tags = p.path, p.Encoding, p.Where, p.Target
	var found *tagged.Found
	if src, err := spec.source(p.env); err == nil {
		found = spec.reading(src).Detect(ctx, src.Path)
	}
	switch {
	case found == nil && !asked:
		return nil, nil
	case !asked && found.Label != "" && p.Target == "":
		p.note("Column %s marks entities; to learn those instead, use %s with a published encoder",
			found.Tags, advice.Flag("task", entitiesTask))
		return nil, nil
	case p.Input == "":
		return nil, fmt.Errorf("%s has texts with entities, which need a published encoder (add --from, with a model such as "+
			"sentence-transformers/all-MiniLM-L6-v2, or name another column with --target)", p.path)
	case found != nil:
		spec.Text, spec.Tags, spec.Header = found.Text, found.Tags, !found.NoHeader
		p.note("The texts are in column %s, and their entities in column %s; --target selects another column to learn", found.Text, found.Tags)
	default:
		if err := p.checkNotNested(ctx); err != nil {
			return nil, err
		}
	}
	files, err := source.FindFiles(p.file)
	spec.Partitions = err == nil && len(files.Partitions) > 0 // the reader reports errors
	return &Guess{Spec: spec}, nil
}

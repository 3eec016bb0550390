package dataset

import (
	"cmp"
	"context"
	"errors"
	"hash"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/data/corpus"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/source"
)

// documents are the texts of a corpus: either files, or one field of each record of a table.
type documents struct {
	files []*source.Texts // those at Path and at Test
	table *source.Table
	key   string // Corpus.Text
	read  source.Versions
}

// documents opens the texts and adds their digest to h.
func (c *Corpus) documents(ctx context.Context, env Env, h hash.Hash) (d *documents, err error) {
	d = &documents{key: c.Text, read: source.Versions{}}
	if c.Text != "" || source.HasRecords(c.Path) && !numerics.RecordsAsText.In(env.Numerics) {
		t := tableDefaults()
		t.Path, t.Test, t.Encoding, t.OnBroken = c.Path, c.Test, c.Encoding, c.OnBroken
		t.Partitions = !numerics.FilesByExtension.In(env.Numerics) // a corpus has no such field, and reads one column
		if d.table, err = t.records(env); err != nil {
			return nil, err
		}
		digest, err := d.table.Digest(ctx, d.read)
		h.Write(digest[:])
		return d, err
	}
	tmp, err := env.decodedDir()
	for _, path := range []string{c.Path, c.Test} {
		if path == "" || err != nil {
			continue
		}
		l, failed := source.OpenTexts(env.at(path), tmp, env.Numerics)
		if failed != nil {
			return nil, errors.Join(failed, d.Close())
		}
		digest, failed := l.Digest(ctx, d.read)
		d.files, err = append(d.files, l), failed
		h.Write(digest[:])
	}
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

func (d *documents) Close() (err error) {
	for _, l := range d.files {
		err = errors.Join(err, l.Close())
	}
	return err
}

// With adds the documents to f, and calls use while they can be read. key is that of the records' texts, or "" for files.
func (d *documents) With(ctx context.Context, w *setWriter, f *corpus.Encoder, use func(key string) error) error {
	for i, l := range d.files {
		files, err := l.List(ctx)
		if err != nil {
			return err
		}
		f.Add(files, i > 0)
		if n := len(l.Skipped); n > 0 {
			w.Note("files skipped because they do not match *%s: %d, such as %s", strings.Join(source.CorpusExtensions, ", *"), n, l.Skipped[0])
		}
	}
	if d.table == nil {
		return use("")
	}
	return d.table.With(ctx, func(r *source.Records) error {
		column, err := r.Column("text", cmp.Or(d.key, chat.TextKey(r.Header), "text"))
		if err != nil {
			return err
		}
		files, empty, err := r.Documents(ctx, column)
		if err != nil {
			return err
		}
		f.Add(files, false)
		w.manifest.Skipped, w.manifest.SkippedCount = r.Failures.Listed(), r.Failures.Count
		*w.Log = append(*w.Log, r.Notes...)
		if len(empty) > 0 {
			w.Warn("records without a text: %d, such as %s", len(empty), r.Origin(empty[0]))
		}
		r.Usage.Assign(schema.Input, r.Header[column])
		w.account(r.Usage)
		if unused := chat.Others(r.Header, r.Header[column]); len(unused) > 0 {
			w.Warn("the documents are in %s; keys that are not used: %s", r.Header[column], diag.List(unused))
		}
		return use(r.Header[column])
	})
}

package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tagged"
	"github.com/dlnode/dlnode/internal/format/field"
)

// taggedWriter packs the windows of tagged texts. The weight of a sample is its number of labels.
type taggedWriter struct {
	tokenizer *text.Tokenizer
	tags      []string // of the model; nil takes them from the data
	part      string   // the only split to pack, for an evaluation; "" packs all

	types, unknown map[string]int // the number of entities of each type, and of those that the model lacks
	cut            []string       // the spans that cut a word, with their origins
	texts, long    int            // long ones have several windows
	plain          int            // texts without entities
	unread         []string       // the origins of the texts that largely become unknown tokens
}

// taggedText is a tokenized record.
type taggedText struct {
	*tagged.Tokens
	entities []tagged.Span // of words
	cut      []string
	unread   bool
}

// each passes the tokenized records to use in order. invalid gets the errors of the others.
func (t *taggedWriter) each(ctx context.Context, r *source.Records, rows []int, invalid func(error), use func(int, taggedText) error) error {
	const perTask = 64
	return source.Map(ctx, r, rows, perTask, func(row int, fields [][]byte) (one taggedText, err error) {
		parsed, err := tagged.Parse(r.Header, fields)
		if err != nil {
			return one, err
		}
		one.Tokens = parsed.Tokenize(t.tokenizer)
		if len(one.Words) == 0 {
			return one, errors.New("the text is empty")
		}
		var ids []int32
		for _, word := range one.Words {
			ids = append(ids, word.IDs...)
		}
		one.unread = t.tokenizer.Subwords.LargelyUnknown(parsed.Text, ids)
		var cut []tagged.Span
		one.entities, cut, err = one.Align(parsed.Entities)
		for _, e := range cut {
			one.cut = append(one.cut, fmt.Sprintf("%q at %s", diag.Short(parsed.Text[e.Start:e.End]), r.Origin(row)))
		}
		return one, err
	}, func(row int, one taggedText, err error) error {
		if err != nil {
			invalid(err)
			return nil
		}
		return use(row, one)
	})
}

func (t *taggedWriter) fill(ctx context.Context, w *setWriter, r *source.Records) error {
	if t.part != "" {
		r.Select(t.part)
	}
	err := r.Identify(ctx, record.Text, record.SameTexts, func(dst []byte, _ int, fields [][]byte) []byte {
		parsed, _ := tagged.Parse(r.Header, fields) // survey reports an invalid record
		return record.AppendField(dst, []byte(parsed.Text))
	})
	if err != nil {
		return err
	}
	r.Arrange()
	w.account(r.Usage)
	if err := t.survey(ctx, r); err != nil {
		return err
	}
	if err = t.write(ctx, w, r, r.Train); err == nil && r.Test != nil {
		err = t.write(ctx, w, r, r.Test)
	}
	w.manifest.Skipped, w.manifest.SkippedCount = r.Failures.Listed(), r.Failures.Count
	return cmp.Or(err, r.Failures.Err(w.least()), t.report(w.Log))
}

// survey finds the invalid records, and the types of the entities in all splits.
func (t *taggedWriter) survey(ctx context.Context, r *source.Records) error {
	t.types, t.unknown = map[string]int{}, map[string]int{}
	err := t.each(ctx, r, source.InFileOrder(slices.Concat(r.Train, r.Test)), r.Failures.Add, func(row int, one taggedText) error {
		t.texts++
		if one.entities == nil {
			t.plain++
		}
		if one.unread {
			t.unread = append(t.unread, r.Origin(row))
		}
		t.cut = append(t.cut, one.cut...)
		for _, e := range one.entities {
			t.types[e.Type]++
		}
		return nil
	})
	if err := cmp.Or(err, r.Failures.Err(t.texts)); err != nil {
		return err
	}
	if t.tags == nil {
		t.tags = tagged.Names(slices.Sorted(maps.Keys(t.types)))
	}
	const maxTypes = 1000
	switch {
	case len(t.tags) == 1:
		return cmp.Or(r.Failures.Err(0), errors.New("the texts have no entities"))
	case len(t.types) > maxTypes:
		return fmt.Errorf("the entities have %d types, want at most %d (does tags name the right column?)", len(t.types), maxTypes)
	case !slices.Contains(t.tags, tagged.Outside):
		return fmt.Errorf("the model has no tag %s for words outside of entities, only %s", tagged.Outside, diag.List(t.tags))
	}
	return nil
}

// write packs a split.
func (t *taggedWriter) write(ctx context.Context, w *setWriter, r *source.Records, rows []int) error {
	n := t.tokenizer.MaxLen
	p, err := w.part(packMeta{Encoding: inTokens, Info: Info{
		Name: "tagged", Input: []int{n}, Target: n, Sequence: true, Classes: len(t.tags), ClassNames: t.tags, Preprocess: &Preprocess{Text: t.tokenizer},
	}})
	if err != nil {
		return err
	}
	var weights []float32
	reported := func(error) {}
	err = t.each(ctx, r, rows, reported, func(row int, one taggedText) error {
		classes, unknown := tagged.Encode(one.entities, len(one.Words), t.tags)
		for _, kind := range unknown {
			t.unknown[kind]++
		}
		windows := one.Windows(one.entities)
		if len(windows) > 1 {
			t.long++
		}
		for k, window := range windows {
			x, positions := one.Sample(window)
			y := slices.Repeat([]float32{Padding}, n)
			for i, at := range positions {
				y[at] = float32(classes[window.Lo+i])
			}
			weights = append(weights, float32(len(positions)))
			if err := p.addFloats(record.PartID(r.ID(row), k), x, y); err != nil {
				return err
			}
		}
		return nil
	})
	p.Weigh(weights)
	return err
}

// report describes the texts. It fails if the model has no tags for their entities.
func (t *taggedWriter) report(log *diag.Log) error {
	list := func(counts map[string]int) string {
		return diag.List(mapped(slices.Sorted(maps.Keys(counts)), func(kind string) string { return fmt.Sprintf("%s (%d)", kind, counts[kind]) }))
	}
	log.Note("texts: %d, with the entities %s", t.texts, list(t.types))
	if t.plain > 0 {
		log.Note("texts without entities: %d; they count as annotated", t.plain)
	}
	if t.unread != nil {
		log.Warn("texts that largely become unknown tokens: %d, such as %s (use a model for their language)", len(t.unread), t.unread[0])
	}
	if t.long > 0 {
		log.Note("texts with more than %d tokens (maxlen): %d; each of their windows counts as a sample", t.tokenizer.MaxLen, t.long)
	}
	spellings := map[string]string{}
	for _, kind := range slices.Sorted(maps.Keys(t.types)) {
		key := strings.TrimFunc(column.Fold(kind), unicode.IsPunct)
		if other, twice := spellings[key]; twice {
			log.Warn("%+q and %+q are learned as different types of entities (if they are the same, spell them alike)", other, kind)
		}
		spellings[key] = kind
	}
	if t.cut != nil {
		log.Warn("spans that cut a word or a token, and are widened to include it: %d: %s", len(t.cut), field.FirstFew(t.cut))
	}
	switch {
	case len(t.unknown) == 0:
	case t.part == "" || len(t.unknown) == len(t.types):
		return fmt.Errorf("the data has the entities %s, but the model has the tags %s", list(t.unknown), diag.List(t.tags))
	default:
		log.Warn("entities that the model has no tags for: %s; they don't lower its recall, except in a comparison with a model that has such tags", list(t.unknown))
	}
	return nil
}

package tagged

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/source"
)

// This file converts the rows of a table to records.

func (c *columns) records(ctx context.Context, o Options, uses *schema.Usage, log *diag.Log) (all []record, err error) {
	if c.numbers {
		return nil, fmt.Errorf("the tags in column %s are numbers, and the file does not name them; replace them by names such as B-PER, "+
			"save the dataset with to_parquet, or list the names in tag_names, as in the job in docs/guides/entities.md", c.Columns()[c.tags])
	}
	broken, n := c.Broken()
	if n > len(broken) || n > 0 && !c.spans && !c.lists { // a sentence would lose a word
		return nil, fmt.Errorf("line %d: %w (malformed rows: %d)", broken[0].Line, broken[0].Err, n)
	}
	for _, b := range broken {
		all = append(all, invalid(b.Line, b.Err))
	}
	uses.List(c.Columns()...)
	filter, err := o.Filter.In(c.Columns(), o.Format.Lenient, uses, log)
	if err == nil && !o.Format.Lenient {
		err = filter.CheckKeys(c.Columns(), c.Len(), c.Row, uses)
	}
	if err != nil {
		return nil, err
	}
	uses.Assign(schema.Input, c.Columns()[c.text])
	uses.Assign(schema.Target, c.Columns()[c.tags])
	var read []record
	if c.spans {
		read, err = c.annotations(ctx, o, filter, uses, log)
	} else {
		read, err = c.sentences(ctx, filter, uses)
		c.census.noteSpelling(log)
	}
	return append(all, read...), err
}

// each passes the fields of each row to use, after the filter has been applied to them. kept says whether the filter
// keeps the row.
func (c *columns) each(ctx context.Context, filter schema.Filter, use func(i int, fields [][]byte, kept bool)) error {
	for i := 0; i < c.Len() && ctx.Err() == nil; i++ {
		fields, err := c.Row(i, nil)
		if err != nil {
			return err
		}
		kept := filter.Apply(fields)
		use(i, fields, kept)
	}
	return ctx.Err()
}

// annotations reads rows that are texts with spans.
func (c *columns) annotations(ctx context.Context, o Options, filter schema.Filter, uses *schema.Usage, log *diag.Log) (all []record, err error) {
	var texts []annotatedText // of each record; empty unless it is valid
	from := newExport(c, uses)
	err = c.each(ctx, filter, func(i int, fields [][]byte, kept bool) {
		r, spans := record{line: c.Line(i), splits: c.splits(fields)}, structured(decode(fields[c.tags]))
		if !o.literal() {
			r.selection, spans = from.obey(fields, spans)
		}
		if !kept {
			r.Omitted = schema.NotSelected
		}
		t, err := withSpans(decode(fields[c.text]), spans)
		r.Text.Text = t.text
		if err != nil {
			r.Invalid = err.Error()
		}
		if err != nil || r.Omitted != "" {
			t = annotatedText{}
		} else if schema.Sampled(i, c.Len()) {
			from.observe(fields)
		}
		all, texts = append(all, r), append(texts, t)
	})
	if from.rejected > 0 {
		log.Note("spans that are left out because their answer is reject or ignore: %d", from.rejected)
	}
	locate := annotatedText.literalEntities
	if !o.literal() {
		usual := measureOf(texts)
		if usual.String() != measures[0].String() {
			log.Note("the offsets are taken to count %v, since the spans then fit the words", usual)
		}
		locate = func(t annotatedText) ([]Span, error) { return t.entities(usual) }
	}
	for i, t := range texts {
		var invalid error
		if all[i].Entities, invalid = locate(t); invalid != nil {
			all[i].Invalid = invalid.Error()
		}
	}
	return all, err
}

// sentences reads rows that are sentences with lists of tags, or words with a tag. The first row of a sentence decides whether it is kept.
func (c *columns) sentences(ctx context.Context, filter schema.Filter, uses *schema.Usage) (all []record, err error) {
	var s sentence
	var first [][]byte // the first row of sentence s
	begins := c.sentenceStarts(uses)
	err = c.each(ctx, filter, func(i int, fields [][]byte, kept bool) {
		line, text, tags := c.Line(i), decode(fields[c.text]), decode(fields[c.tags])
		if begins(line, fields) || first == nil {
			all = s.end(all)
			s.splits, s.Omitted = c.splits(fields), ""
			first = fields
			if !kept {
				s.Omitted = schema.NotSelected
			} else if schema.Sampled(i, c.Len()) {
				uses.Observe(c.Columns(), fields)
			}
		}
		for at, field := range fields {
			if len(field) > 0 && !bytes.Equal(field, first[at]) { // the column describes single words
				uses.NotRating(c.Columns()[at])
			}
		}
		if !c.lists {
			c.addWords(&s, line, []string{scalar(text)}, c.tagsIn([]any{tags}))
			return
		}
		c.addWords(&s, line, listOf(structured(text), unicode.IsSpace), c.tagsIn(structured(tags)))
	})
	const longSentence = 200
	if c.Len() > longSentence*(len(all)+1) && err == nil && !slices.ContainsFunc(c.Columns(), sentenceColumn.MatchString) {
		return nil, errors.New("the rows are words, but their sentences are unclear (name the column that numbers them sentence_id, or add an empty row after each sentence)")
	}
	return s.end(all), err
}

func (c *columns) addWords(s *sentence, line int, words, tags []string) {
	if len(words) != len(tags) {
		s.add(line, "", Outside, fmt.Errorf("%d words, but %d tags", len(words), len(tags)))
		return
	}
	for i, word := range words {
		tag := c.census.read(tags[i])
		s.add(line, word, tag, c.census.check(tag))
	}
}

// sentenceStarts returns a function that tells for each row in turn whether it begins a sentence. A word does so if it has a new value in
// a column that numbers sentences or documents. It also does so after an empty line, unless a column numbers the sentences.
func (c *columns) sentenceStarts(uses *schema.Usage) func(line int, fields [][]byte) bool {
	var numbering []int
	byLines := true
	for i, name := range c.Columns() {
		if i != c.text && sentenceColumn.MatchString(name) {
			numbering = append(numbering, i)
			if !c.lists {
				uses.Assign("sentence number", name)
			}
			byLines = byLines && !strings.EqualFold(name[:1], "s")
		}
	}
	current, previous := map[int]string{}, -1
	return func(line int, fields [][]byte) bool {
		begins := c.lists || byLines && line > previous+1
		previous = line
		for _, i := range numbering {
			if value := scalar(decode(fields[i])); value != "" && value != current[i] {
				current[i], begins = value, true
			}
		}
		return begins
	}
}

func (c *columns) splits(fields [][]byte) map[string]any {
	if i := findColumn(c.Columns(), source.SplitColumns); i >= 0 {
		return map[string]any{c.Columns()[i]: decode(fields[i])}
	}
	return nil
}

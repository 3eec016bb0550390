package tagged

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/dataset/table"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/source"
)

// Options say where a file has its texts and their entities. What is not set is detected.
type Options struct {
	Text, Tags string   // the names of the columns; in a CoNLL file, their numbers from 1
	TagNames   []string // of the tags 0, 1, 2, …
	Format     table.Options
	TempDir    string
}

// A record is a text of a file, or what is wrong with it.
type record struct {
	Text
	Invalid string `json:",omitempty"`

	line   int
	splits map[string]any // its fields in the columns that may name its split
}

func invalid(line int, err error) record { return record{Invalid: err.Error(), line: line} }

// recordKey is the column of a converted file that holds its records.
const recordKey = "record"

// Conversion returns the conversion of files in any of the formats to records for [Parse].
func (o Options) Conversion() *source.Conversion {
	return &source.Conversion{
		Extensions: strings.Fields(".conll .conllu .iob .iob2 .bio .bioes .bmes .train .dev .test .testa .testb"),
		SplitNames: strings.NewReplacer("development", "dev", "devel", "dev", "testa", "dev", "testb", "test"),
		Convert:    o.convert,
	}
}

// Parse returns the text in a converted record.
func Parse(header []string, fields [][]byte) (Text, error) {
	var r record
	if err := json.Unmarshal(fields[slices.Index(header, recordKey)], &r); err != nil {
		return Text{}, err
	}
	if r.Invalid != "" {
		return Text{}, errors.New(r.Invalid)
	}
	return r.Text, nil
}

func (o Options) convert(ctx context.Context, content []byte, log *diag.Log) ([]byte, error) {
	records, err := o.read(ctx, content, log)
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(records, func(a, b record) int { return a.line - b.line })
	var out bytes.Buffer
	line := 1
	for _, r := range records {
		for ; line < r.line; line++ {
			out.WriteByte('\n')
		}
		object := map[string]any{recordKey: r}
		maps.Copy(object, r.splits)
		if err := json.NewEncoder(&out).Encode(object); err != nil {
			return nil, err
		}
		line++
	}
	return out.Bytes(), nil
}

func (o Options) read(ctx context.Context, content []byte, log *diag.Log) ([]record, error) {
	if c := o.asCoNLL(content); c != nil {
		return c.records(o)
	}
	o.Format.JSONFields = true
	t, err := table.Read(ctx, bytes.NewReader(content), "", o.TempDir, o.Format)
	if err != nil {
		return nil, err
	}
	defer t.Close() // only read from
	for _, n := range t.Notes() {
		*log = append(*log, diag.Note(n))
	}
	c, err := o.columnsOf(t)
	if err != nil {
		return nil, err
	}
	return c.records(ctx)
}

// Found describes a file of tagged texts.
type Found struct {
	Text, Tags string // as in Options
	Label      string // a column that looks like the class of each whole text, or ""
}

// Detect returns what the first training file at a path begins with, or nil if that does not clearly have entities or can't be read.
func (o Options) Detect(ctx context.Context, path string) *Found {
	files, err := o.Conversion().FindFiles(path)
	if err != nil || files.Train == nil {
		return nil
	}
	if info, err := os.Stat(files.Train[0]); err == nil && !info.Mode().IsRegular() { // a pipe can be read only once
		return nil
	}
	file, err := source.OpenFile(files.Train[0])
	if err != nil {
		return nil
	}
	defer file.Close() // only read from
	return o.detect(ctx, file)
}

func (o Options) detect(ctx context.Context, file io.Reader) *Found {
	const headBytes = 1 << 18
	in, err := source.Gunzip(bufio.NewReader(file))
	if err != nil {
		return nil
	}
	head, err := io.ReadAll(io.LimitReader(in, headBytes))
	if err != nil {
		return nil
	}
	lines := head
	if len(head) == headBytes && bytes.IndexByte(head, 0) < 0 { // it may end within a character
		lines = head[:bytes.LastIndexAny(head, "\r\n")+1]
	}
	if c := o.asCoNLL(lines); c != nil && (c.census.clear() || c.sentences > 1 && c.census.outside > 0) {
		return &Found{Text: strconv.Itoa(c.word + 1), Tags: cmp.Or(o.Tags, strconv.Itoa(c.tag+1))}
	}
	o.Format.JSONFields = true
	stream := table.NewStream(ctx, io.MultiReader(bytes.NewReader(head), in), o.TempDir, o.Format)
	defer stream.Close() // only read from
	t, err := stream.Next(ctx)
	if err != nil {
		return nil
	}
	c, err := o.columnsOf(t)
	if err != nil || !c.clear {
		return nil
	}
	return &Found{Text: t.Columns()[c.text], Tags: t.Columns()[c.tags], Label: c.label}
}

// A census counts the values of a column, to tell whether they are tags.
type census struct {
	all, outside, prefixed int
	typed                  bool // a tag is like B-PER or I-PER
	chunks                 bool // they mark noun phrases, as the third column of CoNLL-2003 does
}

func (c *census) add(tag string) {
	c.all++
	if tag == Outside {
		c.outside++
	} else if hasPrefix(tag) {
		c.prefixed++
		c.typed = c.typed || len(tag) > 1 && (tag[0] == 'B' || tag[0] == 'I' || tag[0] == 'S')
		c.chunks = c.chunks || tag[1:] == "-NP"
	}
}

func (c *census) likely() bool { return 2*(c.outside+c.prefixed) > c.all }

// clear reports whether the values can't be mistaken for categories, such as blood groups.
func (c *census) clear() bool { return c.likely() && c.outside > 0 && c.typed }

// check returns an error unless a value is a tag. Types without a prefix are allowed only if that is the rule in the column.
func (c *census) check(tag string) error {
	if isNumber(tag) && !c.likely() {
		return fmt.Errorf("the tag %s has no name (use names such as B-PER; for a table, tag_names can list them)", tag)
	}
	if tag == "" || tag != Outside && !hasPrefix(tag) && 2*c.prefixed >= c.all-c.outside {
		return fmt.Errorf("%q is not a tag (want O, or a type with a prefix, such as B-PER)", diag.Short(tag))
	}
	return nil
}

func isNumber(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

// A sentence collects words and their tags.
type sentence struct {
	record
	words, tags []string
}

// add appends the word in a line. After an error, the sentence is invalid, and has the line of that error.
func (s *sentence) add(line int, word, tag string, err error) {
	s.line = cmp.Or(s.line, line)
	if err != nil && s.Invalid == "" {
		s.line, s.Invalid = line, err.Error()
	}
	s.words, s.tags = append(s.words, word), append(s.tags, tag)
}

// end appends the sentence to some records, unless it is empty, and begins the next one.
func (s *sentence) end(all []record) []record {
	if s.words == nil {
		return all
	}
	starts := []int{0}
	for i, word := range s.words {
		starts = append(starts, starts[i]+len(word)+1)
	}
	s.Text = Text{Text: strings.Join(s.words, " "), Split: true}
	for _, e := range Decode(s.tags) {
		s.Entities = append(s.Entities, Span{starts[e.Start], starts[e.End] - 1, e.Type})
	}
	all = append(all, s.record)
	*s = sentence{}
	return all
}

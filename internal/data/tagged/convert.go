package tagged

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/data/compressed"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/table"
)

// Options say where a file has its texts and their entities. What is not set is detected.
type Options struct {
	Text, Tags string   // the names of the columns; in a CoNLL file, their numbers from 1
	TagNames   []string // of the tags 0, 1, 2, …
	Filter     schema.Filter
	Format     table.Options
	TempDir    string
}

func (o Options) literal() bool { return numerics.LiteralAnnotations.In(o.Format.Numerics) }

// A record is a text of a file, or what is wrong with it.
type record struct {
	Text
	Invalid string `json:",omitempty"`
	selection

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
		Select:     selectTexts,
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

func (o Options) convert(ctx context.Context, content []byte, fields *schema.Usage, log *diag.Log) ([]byte, error) {
	records, err := o.read(ctx, content, fields, log)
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

func (o Options) read(ctx context.Context, content []byte, fields *schema.Usage, log *diag.Log) ([]record, error) {
	if c := o.asCoNLL(content); c != nil {
		return c.records(o, fields, log)
	}
	o.Format.JSONFields = true
	t, err := table.Read(ctx, bytes.NewReader(content), "", o.TempDir, o.Format)
	if err != nil {
		return nil, err
	}
	defer t.Close() // only read from
	for _, n := range t.Notes() {
		*log = append(*log, diag.Note{Warning: n.Warning, Text: n.Text, Skipped: n.Skipped})
	}
	c, err := o.columnsOf(t)
	if err != nil {
		return nil, err
	}
	return c.records(ctx, o, fields, log)
}

// Found describes a file of tagged texts.
type Found struct {
	Text, Tags string // as in Options
	Label      string // a column that looks like the class of each whole text, or ""
	NoHeader   bool   // the first row of the table is a sentence too

	blank bool // the column Tags has only empty lists
}

// Detect describes the beginning of the first training file at a path. It returns nil if that file does not clearly
// have entities, or can't be read. It skips the files of annotators who have marked nothing.
func (o Options) Detect(ctx context.Context, path string) *Found {
	files, err := o.Conversion().FindFiles(path)
	if err != nil {
		return nil
	}
	for _, name := range files.Train {
		if found := o.detectFile(ctx, name); found == nil || !found.blank {
			return found
		}
	}
	return nil
}

func (o Options) detectFile(ctx context.Context, name string) *Found {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() { // a pipe can be read only once
		return nil
	}
	file, err := source.OpenFile(name)
	if err != nil {
		return nil
	}
	defer file.Close() // only read from
	return o.detect(ctx, file)
}

// rewound returns a reader of the content of a file, which consists of head and rest. It has random access if the file
// has, and is not compressed.
func rewound(file fs.File, head []byte, rest io.Reader) io.Reader {
	at, hasAccess := file.(io.ReaderAt)
	if info, err := file.Stat(); hasAccess && err == nil {
		stored := make([]byte, len(head))
		if _, err := at.ReadAt(stored, 0); err == nil && bytes.Equal(stored, head) {
			return io.NewSectionReader(at, 0, info.Size())
		}
	}
	return io.MultiReader(bytes.NewReader(head), rest)
}

func (o Options) detect(ctx context.Context, file fs.File) *Found {
	const headBytes = 1 << 18
	in, err := compressed.NewReader(bufio.NewReader(file))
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
	if c := o.asCoNLL(lines); c != nil && (c.census.clear() || c.sentences > 1 && c.census.outsides() > 0) {
		return &Found{Text: strconv.Itoa(c.word + 1), Tags: cmp.Or(o.Tags, strconv.Itoa(c.tag+1))}
	}
	o.Format.JSONFields, o.Format.Select = true, &columnar.Selection{NoFloats: true}
	stream := table.NewStream(ctx, rewound(file, head, in), o.TempDir, o.Format)
	defer stream.Close() // only read from
	t, err := stream.Next(ctx)
	if err != nil {
		return nil
	}
	c, err := o.columnsOf(t)
	if err != nil || !c.clear && !c.blank {
		return nil
	}
	first := listOf(t.Columns()[c.tags], separatesTags)
	if c.lists && len(first) > 1 && !slices.ContainsFunc(first, func(tag string) bool { return !isTag(c.census.read(tag)) }) {
		return &Found{Text: strconv.Itoa(c.text + 1), Tags: strconv.Itoa(c.tags + 1), NoHeader: true}
	}
	return &Found{Text: t.Columns()[c.text], Tags: t.Columns()[c.tags], Label: c.label, blank: c.blank}
}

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
	for _, e := range decodeAsSpelled(s.tags) {
		s.Entities = append(s.Entities, Span{starts[e.Start], starts[e.End] - 1, e.Type})
	}
	all = append(all, s.record)
	*s = sentence{}
	return all
}

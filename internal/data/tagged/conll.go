package tagged

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/source"
)

// conll is a file with a word on each line, and an empty line after each sentence.
type conll struct {
	text      string
	header    []string // nil if there is none
	columns   []census
	word, tag int // indices of the columns
	census    *census
	sentences int
	width     int // the usual number of fields
	literal   bool
}

// lines yields the number and the fields of each line, except for comments. A line between sentences has no fields.
func (c *conll) lines(yield func(int, []string) bool) {
	number, between := 0, true
	for line := range strings.Lines(c.text) {
		number++
		line = strings.Trim(line, " \n\ufeff\x1a")
		separator := ' '
		if strings.Contains(strings.Trim(line, "\t"), "\t") {
			separator = '\t'
		}
		fields := strings.FieldsFunc(line, func(r rune) bool { return r == separator || r == '\t' })
		for i, f := range fields {
			fields[i] = strings.TrimSpace(f)
		}
		switch {
		case strings.TrimSpace(line) == "" || fields[0] == "-DOCSTART-":
			fields = nil
		case between && line[0] == '#' && (strings.Contains(line, " = ") || fields[0] == "#" && !slices.ContainsFunc(fields, isTag) || len(fields) == 1):
			continue
		case len(fields) == 1 && fields[0] == Outside: // the word is whitespace
			continue
		case len(fields) == 10 && separator == '\t' && !c.literal && universalID.MatchString(fields[0]):
			if !isNumber(fields[0]) { // a multiword token or an empty node, which repeats or inserts words
				continue
			}
			fields[9] = entityIn(fields[9])
		}
		between = fields == nil
		if !yield(number, fields) {
			return
		}
	}
}

// CoNLL-U numbers its words, and its last column has attributes, among which some corpora put the tag.
var (
	universalID  = regexp.MustCompile(`^\d+([-.]\d+)?$`)
	tagAttribute = regexp.MustCompile(`(?:^|\|)\w+=(O|[BI]-[^|]+)(?:\||$)`)
)

// entityIn returns the tag among attributes such as SpaceAfter=No|name=B-PER, or _ if no attribute is a tag. It returns
// other values as they are.
func entityIn(field string) string {
	if m := tagAttribute.FindStringSubmatch(field); m != nil {
		return m[1]
	}
	if strings.Contains(field, "=") {
		return "_"
	}
	return field
}

func isTag(field string) bool { return field == Outside || hasPrefix(field) }

// asCoNLL returns nil unless a file has that format. The tags are in the first column that has any, apart from syntactic chunks. The words
// are in the first other column that does not number them.
func (o Options) asCoNLL(content []byte) *conll {
	text, decodeErr := source.DecodeText(content, o.Format.Encoding)
	if decodeErr != nil || jsonStart.MatchString(text) {
		return nil
	}
	c := &conll{text: text, word: -1, tag: -1, literal: o.literal()}
	var first, previous []string
	var numbers []int       // in each column
	widths := map[int]int{} // the number of lines with so many fields
	for _, fields := range c.lines {
		if first == nil {
			first = fields
		}
		if previous == nil && fields != nil {
			c.sentences++
		}
		previous = fields
		widths[len(fields)]++
		for i, f := range fields {
			if i == len(c.columns) {
				c.columns, numbers = append(c.columns, census{literal: c.literal}), append(numbers, 0)
			}
			if isNumber(f) {
				numbers[i]++
			}
			if slices.ContainsFunc(strings.FieldsFunc(f, separatesTags), func(part string) bool { return part != f && part == Outside }) {
				f = "" // the tags of a whole sentence
			}
			c.columns[i].add(f)
		}
	}
	for i, column := range c.columns {
		switch tags := column.likely() && 2*column.all > c.columns[0].all; {
		case tags && (c.tag < 0 || c.columns[c.tag].chunks || c.columns[c.tag].outsides() == 0):
			c.tag = i
		case !tags && c.word < 0 && 2*numbers[i] <= column.all:
			c.word = i
		}
	}
	if named, err := strconv.Atoi(o.Tags); err == nil && c.tag < 0 && c.sentences > 1 && named > 1 && named <= len(c.columns) {
		c.tag = named - 1 // most words are in entities, and the tags have no prefix
	}
	delete(widths, 0)
	for width, lines := range widths {
		if 2*lines > c.columns[0].all {
			c.width = width
		}
	}
	if c.tag < 0 || c.word < 0 || c.width == 0 { // the lines may be sentences
		return nil
	}
	c.census = &c.columns[c.tag]
	if slices.ContainsFunc(first, func(field string) bool { return isTag(c.census.read(field)) }) {
		return c
	}
	if c.sentences == 1 || strings.ContainsAny(first[0], ",;") || slices.ContainsFunc(first, sentenceColumn.MatchString) { // a table
		return nil
	}
	if word := findColumn(first, wordColumns); word >= 0 {
		c.header, c.word = first, word
	}
	return c
}

var jsonStart = regexp.MustCompile(`^\s*(\[\s*)?\{\s*"[^"\n]*"\s*:`)

// column returns the index of the column with a name or a number, or else detected if name is empty.
func (c *conll) column(name string, detected int) (int, error) {
	number, _ := strconv.Atoi(name) // 0 for a name
	switch i := max(number-1, match.Column(c.header, name)); {
	case i >= 0 && i < len(c.columns):
		return i, nil
	case name == "":
		return detected, nil
	}
	return 0, fmt.Errorf("there is no column %q (want a number from 1 to %d)", name, len(c.columns))
}

func (c *conll) records(o Options, uses *schema.Usage, log *diag.Log) (all []record, err error) {
	word, wordErr := c.column(o.Text, c.word)
	tag, tagErr := c.column(o.Tags, c.tag)
	err = cmp.Or(wordErr, tagErr)
	if o.Format.Lenient && (err != nil || !c.columns[tag].likely()) { // the options are those of a file with other columns
		word, tag = c.word, c.tag
	} else if err != nil {
		return nil, err
	}
	if err := c.account(o, word, tag, uses, log); err != nil {
		return nil, err
	}
	var s sentence
	tags := &c.columns[tag]
	spacedTypes := tag == c.width-1 && !c.literal && !strings.Contains(c.text, "\t") // the tag runs to the end of its line
	for line, fields := range c.lines {
		switch {
		case fields == nil || slices.Equal(fields, c.header):
			all = s.end(all)
		case len(fields) <= max(word, tag):
			s.add(line, "", Outside, fmt.Errorf("%q has no column %d", diag.Short(strings.Join(fields, " ")), max(word, tag)+1))
		default:
			read := tags.read(fields[tag])
			if spacedTypes && hasPrefix(read) {
				read = strings.Join(append([]string{read}, fields[tag+1:]...), " ")
			}
			s.add(line, fields[word], read, tags.check(read))
		}
	}
	return s.end(all), nil
}

// account records the roles of the columns in the schema.Usage, and logs how they are read.
func (c *conll) account(o Options, word, tag int, fields *schema.Usage, log *diag.Log) error {
	if o.Filter != nil && !o.Format.Lenient {
		return errors.New("where selects rows of a table, but this is a CoNLL file")
	}
	for i := range max(c.width, word+1, tag+1) {
		fields.List(strconv.Itoa(i + 1))
	}
	fields.Assign(schema.Input, strconv.Itoa(word+1))
	fields.Assign(schema.Target, strconv.Itoa(tag+1))
	c.columns[tag].noteSpelling(log)
	return nil
}

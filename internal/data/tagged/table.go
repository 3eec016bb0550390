package tagged

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/table"
)

// The usual names of columns, in the order of preference.
var (
	wordColumns    = strings.Fields("tokens words token word form text sentence")
	textColumns    = strings.Fields("text data sentence content")
	entityColumns  = strings.Fields("ner_tags ner_tag ner annotations entities spans tags tag labels label")
	classColumns   = strings.Fields("label labels target y class category categories cats topic intent sentiment rating score relation")
	sentenceColumn = regexp.MustCompile(`(?i)^(sent(ence)?|doc(ument)?)[\W_]*(id|idx|index|no|nr|num|number)?$|^(text.?|s)id$`)
)

// findColumn returns the index of the first of some names that a header has, or -1.
func findColumn(header, names []string) int {
	for _, name := range names {
		if i := slices.IndexFunc(header, func(h string) bool { return match.SameColumn(h, name) }); i >= 0 {
			return i
		}
	}
	return -1
}

// columns is a table whose rows are texts with spans, sentences with lists of tags, or words with a tag.
type columns struct {
	*table.Table
	text, tags int    // indices of the columns
	survey            // of tags
	label      string // as in Found
}

// A survey describes the first values of a column.
type survey struct {
	census       census
	names        []string // of tags that are numbers
	spans, lists bool
	blank        bool // all values are empty lists, as for an annotator who has marked nothing
	numbers      bool // all tags are numbers without names
	clear        bool // the column can't be mistaken for another kind
	bytes        int
}

// survey reads a column until it has seen enough rows, or many values that mark no entities.
func (o Options) survey(t *table.Table, column int, rows [][][]byte) survey {
	const enoughOthers = 200
	name := t.Columns()[column]
	s := survey{census: census{literal: o.literal()}, names: o.TagNames, numbers: true, blank: !o.literal() && len(rows) > 0}
	if s.names == nil {
		s.names = t.ClassNames(name)
	}
	for _, fields := range rows {
		s.bytes += len(fields[column])
		s.blank = s.blank && string(bytes.Trim(fields[column], `"`)) == "[]"
		if s.spans || s.census.all > enoughOthers+2*s.census.vague && !s.census.likely() {
			continue
		}
		value := structured(decode(fields[column]))
		spans, _ := spansIn(value) // an invalid row is reported when it is read
		s.spans = spans != nil
		tags := s.tagsIn(value)
		s.lists = s.lists || len(tags) > 1 && (isTag(s.census.read(tags[1])) || isNumber(tags[1]))
		for _, tag := range tags {
			s.census.add(tag)
			s.numbers = s.numbers && isNumber(tag)
		}
	}
	s.numbers = s.numbers && s.lists
	namedTags := strings.Contains(name, "ner_tag") || slices.Contains(entityColumns, name) && slices.Contains(t.Columns(), "tokens")
	s.clear = s.spans || s.census.clear() || s.lists && (namedTags || s.census.likely() && s.census.outsides() > 0)
	return s
}

func separatesTags(r rune) bool { return unicode.IsSpace(r) || r == ',' }

// tagsIn returns the tags in a value, with names in place of numbers.
func (s *survey) tagsIn(value any) []string {
	tags := listOf(value, separatesTags)
	for i, tag := range tags {
		if id, err := strconv.Atoi(tag); err == nil && id >= 0 && id < len(s.names) {
			tags[i] = s.names[id]
		}
	}
	return tags
}

// columnsOf finds the entities of a table by the values of its columns. Their names decide among several candidates.
func (o Options) columnsOf(t *table.Table) (c *columns, err error) {
	const surveyedFields = 20_000
	header := t.Columns()
	rows := make([][][]byte, min(t.Len(), 1+surveyedFields/max(1, len(header))))
	for i := range rows {
		if rows[i], err = t.Row(i, nil); err != nil {
			return nil, err
		}
	}
	surveys := make([]survey, len(header))
	candidates := make([]string, len(header)) // the names of those that may have entities
	emptyColumns := make([]string, len(header))
	for i, name := range header {
		surveys[i] = o.survey(t, i, rows)
		if s := surveys[i]; s.clear || s.census.likely() && s.census.outsides() > 0 {
			candidates[i] = name
		} else if s.blank {
			emptyColumns[i] = name
		}
	}
	c = &columns{Table: t}
	firstClear := slices.IndexFunc(surveys, func(s survey) bool { return s.clear && !s.census.chunks })
	c.tags, err = o.choose(header, "tags or spans", o.Tags, findColumn(candidates, entityColumns), firstClear, slices.IndexFunc(candidates, isSet),
		findColumn(emptyColumns, entityColumns))
	if err != nil {
		return nil, err
	}
	c.survey = surveys[c.tags]
	c.spans = c.spans || c.blank
	usual, longest := findColumn(header, wordColumns), -1
	if c.spans {
		usual = findColumn(header, textColumns)
	} else if !c.lists {
		c.clear = c.clear && usual >= 0
	}
	for i, s := range surveys {
		if i != c.tags && candidates[i] == "" && (longest < 0 || s.bytes > surveys[longest].bytes) {
			longest = i
		}
	}
	if c.text, err = o.choose(header, "words or texts", o.Text, usual, longest); err != nil {
		return nil, err
	}
	if c.numbers { // they may also be the IDs of several labels of a text
		length := func(column int) int { return len(listOf(structured(decode(rows[0][column])), unicode.IsSpace)) }
		c.clear = c.clear && length(c.text) == length(c.tags)
	}
	for i, name := range header {
		if candidates[i] == "" && (c.spans || c.lists) && surveys[i].census.all > 0 && findColumn(header[i:i+1], classColumns) == 0 {
			c.label = name
		}
	}
	return c, nil
}

func isSet(name string) bool { return name != "" }

// choose returns the index of the column with a name, or else the first of the detected ones that is not -1.
func (o Options) choose(header []string, content, name string, detected ...int) (int, error) {
	if i := match.Column(header, name); name != "" && i >= 0 {
		return i, nil
	} else if name != "" && !o.Format.Lenient {
		return 0, fmt.Errorf("there is no column %q (expected one of %s)", name, diag.List(header))
	}
	for _, i := range detected {
		if i >= 0 {
			return i, nil
		}
	}
	return 0, fmt.Errorf("no column has %s (found %s; expected a CoNLL file, words with tags such as B-PER and O, or texts with spans)", content, diag.List(header))
}

package draft

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/text"
	table "github.com/dlnode/dlnode/internal/data/tabular"
)

// data writes the data section with the fields that differ from the defaults.
func (b *writer) data(d subject) {
	for _, n := range d.Notes {
		b.line("# %s.", n)
	}
	if len(d.Columns) > 0 && !b.published {
		b.line("# The columns:")
		for _, c := range d.Columns[:min(len(d.Columns), maxColumns)] {
			b.line("#   %s", strings.Join(strings.Fields(c), " "))
		}
		if n := len(d.Columns) - maxColumns; n > 0 {
			b.line("#   and %d more", n)
		}
	}
	b.line("data:")
	b.line("  %s:", d.Spec.Kind())
	switch s := d.Spec.(type) {
	case *dataset.ImageFolder:
		b.line("    path: %s", quotePath(s.Path))
		b.resize(s.Size, s.Color)
		b.parts(s.TestSplit, s.OnBroken)
	case *dataset.TextFolder:
		b.line("    path: %s", quotePath(s.Path))
		b.encoding(s.Encoding)
		b.words("    ", &s.Options)
		b.parts(s.TestSplit, s.OnBroken)
	case *dataset.CSV:
		b.rows(&s.Table)
		b.columns(s)
		b.roles(s.RowRoles)
		b.parts(s.TestSplit, s.OnBroken)
	case *dataset.Pairs:
		b.rows(&s.Table)
		b.pairs(s)
		b.parts(s.TestSplit, s.OnBroken)
	case *dataset.NPZ:
		b.line("    path: %s", quotePath(s.Path))
		b.line("    x: %s # the input array", quote(s.X))
		b.line("    y: %s # the target array", quote(s.Y))
		if s.XTest != "" {
			b.line("    x_test: %s # the test set, used by dlnode eval", quote(s.XTest))
			b.line("    y_test: %s", quote(s.YTest))
		}
		if s.Classes > 0 {
			b.line("    classes: %d", s.Classes)
		}
		if s.Scale != 1 {
			b.line("    scale: %v # inputs are divided by this value", s.Scale)
		}
	case *dataset.Chats:
		b.line("    path: %s", quotePath(s.Path))
		b.encoding(s.Encoding)
		b.where(s.Where)
		b.key("messages", s.Messages, "the list of messages")
		if s.Prompt != nil {
			b.line("    prompt: %s # the user's message", list(*s.Prompt))
		}
		b.key("completion", s.Completion, "the answer to learn")
		b.key("reasoning", s.Reasoning, "learned before the answer")
		b.key("system", s.System, "the system prompt")
		b.key("history", s.History, "earlier turns")
		b.key("tools", s.Tools, "the definitions of tools")
		b.line("    sequence_length: %d # longer chats are truncated", s.SequenceLength)
		b.parts(s.TestSplit, s.OnBroken)
	case *dataset.Tagged:
		b.rows(&s.Table)
		b.key("text", s.Text, "the column of words or texts")
		b.key("tags", s.Tags, "the column of tags or spans")
		b.line("    maxlen: %d # texts with more tokens are split into windows", s.MaxLen)
		b.parts(s.TestSplit, s.OnBroken)
	case *dataset.Corpus:
		b.line("    path: %s", quotePath(s.Path))
		b.encoding(s.Encoding)
		b.key("text", s.Text, "the document")
		b.line("    sequence_length: %d # context length in tokens", s.SequenceLength)
		b.parts(0, s.OnBroken)
	case *dataset.TextCSV:
		b.rows(&s.Table)
		b.line("    text: %s # the text column", quote(s.Text))
		b.line("    label: %s # the column to predict", quote(s.Label))
		b.words("    ", &s.Options)
		b.roles(s.RowRoles)
		b.parts(s.TestSplit, s.OnBroken)
	}
}

// key writes a field that names a key of each record, if it is set.
func (b *writer) key(field, key, content string) {
	if key != "" {
		b.line("    %s: %s # %s", field, quote(key), content)
	}
}

// columns writes what the columns of a table are used for.
func (b *writer) columns(s *dataset.CSV) {
	if s.Targets != nil {
		b.line("    targets: %s # the columns to predict", list(s.Targets))
	} else {
		b.line("    target: %s # the column to predict", quote(s.Target))
	}
	if len(s.Pictures) > 0 {
		b.line("    images: %s # the column of images or image file names", quote(s.Pictures[0]))
		b.resize(s.Size, s.Color)
	}
	if len(s.Texts) > 0 {
		b.line("    texts: %s # columns of free text, each of which is an input of the model\n    text_options:", list(s.Texts))
		b.words("      ", s.TextOptions)
	}
	if s.Missing != "error" {
		b.line("    missing: %s # how missing values are imputed; drop skips the row", s.Missing)
	}
	if s.Dates == "parts" {
		b.line("    dates: parts # the year, month, day, weekday and hour are features")
	}
	if len(s.Ignore) > 0 {
		b.line("    ignore: %s # columns to exclude from the features", list(s.Ignore))
	} else {
		b.line("    # ignore: [NAME] # columns to exclude from the features")
	}
}

// pairs is columns for the table of an embedding model.
func (b *writer) pairs(s *dataset.Pairs) {
	b.line("    query: %s\n    document: %s", quote(s.Query), quote(s.Document))
	if s.Negatives != nil {
		b.line("    negatives: %s # documents that the query should not find", list(s.Negatives))
	}
	b.line("    maxlen: %d # texts with more tokens are truncated", s.MaxLen)
	if s.Score != "" {
		b.line("    score: %s\n    max_score: %v # stands for a cosine of 1", quote(s.Score), s.MaxScore)
		return
	}
	b.line(`    # query_prompt: "query: " # if the model's card asks for prompts that its files lack, as that of E5 does`)
	b.line(`    # document_prompt: "passage: "`)
}

func (b *writer) roles(r dataset.RowRoles) {
	if r.MultiLabel == table.MultiHot {
		b.line("    multi_label: %s # a row has 1 or 0 for each label", r.MultiLabel)
	} else if r.MultiLabel != "" {
		b.line("    multi_label: %s # a row can have several labels, in a list or with this separator", quote(r.MultiLabel))
	}
	if r.SplitByTime != "" {
		b.line("    split_by_time: %s # remove this to split the rows at random", quote(r.SplitByTime))
	}
	if r.SplitByGroup != "" {
		b.line("    split_by_group: %s # remove this if the model will be used for the same IDs", quote(r.SplitByGroup))
	}
}

func (b *writer) resize(size []int, color string) {
	if b.published {
		return
	}
	b.line("    size: [%d, %d] # images are resized to this height and width", size[0], size[1])
	if color != "rgb" {
		b.line("    color: %s", color)
	}
}

func (b *writer) rows(t *dataset.Table) {
	b.line("    path: %s", quotePath(t.Path))
	if !t.Header {
		b.line("    header: false # there is no header row; columns are named 1, 2, 3, …")
	}
	if t.Delimiter != "auto" {
		b.line("    delimiter: %s # the field separator", t.Delimiter)
	}
	b.encoding(t.Encoding)
	b.where(t.Where)
}

func (b *writer) where(conditions string) { b.key("where", conditions, "selects the rows") }

func (b *writer) encoding(name string) {
	if name != "" {
		b.line("    encoding: %s", quote(name))
	}
}

func (b *writer) words(indent string, o *text.Options) {
	if b.published {
		b.line("%smaxlen: %d # texts with more tokens are truncated", indent, o.MaxLen)
		return
	}
	if o.CharLevel {
		b.line("%schar_level: true # each character is a token, because the language is written without spaces", indent)
	}
	b.line("%snum_words: %d # vocabulary size; out-of-vocabulary words are skipped", indent, o.NumWords)
	b.line("%smaxlen: %d # longer texts are truncated at the start", indent, o.MaxLen)
}

const maxColumns = 40 // listed in the comments

func (b *writer) parts(testSplit float64, onBroken string) {
	if testSplit > 0 {
		b.line("    test_split: %v # fraction held out as the test set for dlnode eval", testSplit)
	}
	if onBroken == "skip" {
		b.line("    on_broken: %s # some samples are invalid", onBroken)
	}
}

// list formats strings as a YAML sequence.
func list(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = quote(name)
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}

// plain matches strings that need no quotes in YAML.
var plain = regexp.MustCompile(`^[\pL_./][\pL\pN_./-]*( [\pL\pN_./-]+)*$`)

// quote formats a string as a YAML scalar, with quotes if necessary.
func quote(text string) string {
	switch strings.ToLower(text) {
	case "true", "false", "yes", "no", "on", "off", "null", "none", "y", "n", ".nan", ".inf":
	default:
		if plain.MatchString(text) {
			return text
		}
	}
	quoted, err := json.Marshal(text)
	if err != nil {
		panic("draft: " + err.Error()) // strings can always be encoded
	}
	return string(quoted)
}

// quotePath is quote for a path. It writes slashes, which every system reads.
func quotePath(path string) string { return quote(filepath.ToSlash(path)) }

package dataset

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"slices"

	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Chats reads conversations for fine-tuning a language model from JSON Lines files. Each line is one sample. It has either
// "messages", a list of objects with a "role" and a "content", or a "prompt" and a "completion".
//
// The model's chat template converts each chat to text. The loss is the mean over the tokens of all answers in the global batch.
// Files that are named after splits, such as train.jsonl and valid.jsonl, form the training, validation and test sets.
type Chats struct {
	Path           string  `yaml:"path" json:"-"`                          // a JSON Lines file (plain or .gz), a directory, a zip file, or a pattern such as data/train-*.jsonl
	Test           string  `yaml:"test" json:"-"`                          // the test set, in any form that path accepts
	TestSplit      float64 `yaml:"test_split" json:"test_split"`           // fraction of the chats to use as the test set
	Tokenizer      string  `yaml:"tokenizer" json:"-"`                     // directory with the model's tokenizer and chat template; by default those of the pretrained model
	SequenceLength int     `yaml:"sequence_length" json:"sequence_length"` // maximum number of tokens per chat; longer chats are truncated at the end
	OnBroken       string  `yaml:"on_broken" json:"on_broken"`             // how to handle an invalid line: "fail" or "skip"
	RowOrder       `yaml:",inline"`
}

func newChats() *Chats { return &Chats{SequenceLength: 1024, OnBroken: "fail"} }

// Kind returns "chats".
func (*Chats) Kind() string { return "chats" }

// Validate implements [Spec].
func (c *Chats) Validate() error {
	if c.Path == "" {
		return field.Given("path", c.Path, "the path of a JSON Lines file")
	}
	return errors.Join(c.table().check(), field.Between("sequence_length", c.SequenceLength, 2, maxSequence))
}

// table returns the files as a table, in which each key is a column.
func (c *Chats) table() *Table {
	t := tableDefaults()
	t.Path, t.Test, t.TestSplit, t.OnBroken, t.Shuffle = c.Path, c.Test, c.TestSplit, c.OnBroken, c.orderKey(0)
	return &t
}

func (c *Chats) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	var text *Windows
	switch {
	case c.Tokenizer != "":
		text, err = OpenWindows(env.at(c.Tokenizer), c.SequenceLength)
	case env.Fitted != nil:
		text = new(*env.Fitted.Preprocess.Windows)
		text.Length = c.SequenceLength
	default:
		err = field.Given("tokenizer", "", "the directory of a language model, since the job has no pretrained model")
	}
	if err != nil {
		return nil, nil, err
	}
	return c.decode(ctx, env, c, text, "")
}

// decode tokenizes and packs the chats, unless they are cached. If part is set, it packs only that split.
func (c *Chats) decode(ctx context.Context, env Env, spec Spec, text *Windows, part string) (train, test Dataset, err error) {
	encoder, err := text.chatEncoder()
	if err != nil {
		return nil, nil, err
	}
	env.Fitted, env.jsonFields = nil, true
	key := func(_ string, h hash.Hash) error { return json.NewEncoder(h).Encode(text) }
	return c.table().decode(ctx, env, spec, key, func(ctx context.Context, w *setWriter, rows *tabular.Table) error {
		if part != "" {
			rows.Train, rows.Test, w.validationFrom = rows.Rows(part), nil, 0
		}
		return (&chatWriter{w: w, rows: rows, text: text, encoder: encoder}).writeAll(ctx)
	})
}

// chatWriter packs chats. A record has the tokens of a chat up to its last label. Its weight is its number of labels:
//
//	tokens   <user> Hi  <end> <assistant> Hello <end>
//	x        <user> Hi  <end> <assistant> Hello -1    -1
//	y        -1     -1  -1    Hello       <end> -1    -1
type chatWriter struct {
	w       *setWriter
	rows    *tabular.Table
	text    *Windows
	encoder chat.Encoder

	chats, tokens, labels, longest int
	truncated, lost, endless       []int // rows whose answers are incomplete, are beyond the sequence length, or lack an end token
}

// encodedChat is a tokenized row, or the reason why it is invalid.
type encodedChat struct {
	ids     []int32
	answers []chat.Span
	err     error
}

func (c *chatWriter) writeAll(ctx context.Context) error {
	if h := c.rows.Header; !slices.Contains(h, "messages") && !slices.Contains(h, "completion") {
		return c.rows.Errorf(slices.Min(c.rows.Train), `the keys are %s, want either "messages", or "prompt" and "completion"`, diag.List(h))
	}
	for _, rows := range [][]int{c.rows.Train, c.rows.Test} {
		if err := c.write(ctx, rows); err != nil {
			return err
		}
	}
	if err := c.rows.Failures.Err(c.w.least()); err != nil {
		return err
	}
	if c.w.least() == 0 {
		return c.rows.Errorf(slices.Min(c.lost), "no answer starts within the first %d tokens, here or in any other chat of this split (increase sequence_length)", c.text.Length)
	}
	c.w.skip(c.rows.Failures)
	c.w.Note("chats: %d, with %d tokens, of which %d are in answers; the longest has %d tokens", c.chats, c.tokens, c.labels, c.longest)
	c.warn(c.truncated, fmt.Sprintf("chats that are truncated to %d tokens (sequence_length)", c.text.Length))
	c.warn(c.lost, fmt.Sprintf("chats that are skipped because no answer starts within %d tokens (sequence_length)", c.text.Length))
	c.warn(c.endless, "chats whose answers lack an end token, so that generation will not stop (set eos_token_id in generation_config.json)")
	return nil
}

// warn reports how many rows have a problem, if any.
func (c *chatWriter) warn(rows []int, problem string) {
	if len(rows) > 0 {
		c.w.Warn("%s: %d, such as %s", problem, len(rows), c.rows.Origin(slices.Min(rows)))
	}
}

// write packs the rows of a split, if there are any.
func (c *chatWriter) write(ctx context.Context, rows []int) error {
	if len(rows) == 0 {
		return nil
	}
	n := c.text.Length
	p, err := c.w.part(packMeta{inFloats, Info{
		Name: "chats", Input: []int{n}, Target: n, Sequence: true, Padded: true, Classes: c.text.Tokenizer.Size(), Preprocess: &Preprocess{Windows: c.text},
	}})
	if err != nil {
		return err
	}
	var weights []float32
	x, y := make([]float32, n), make([]float32, n)
	err = parallel.Ordered(ctx, len(rows), func(i int) (encodedChat, error) { return c.encode(rows[i]), nil }, func(i int, e encodedChat) error {
		if c.w.progress(i+1, len(rows)); errors.Is(e.err, chat.ErrLimit) { // which on_broken must not skip, since it may depend on the machine
			return c.rows.Errorf(rows[i], "%w", e.err)
		} else if e.err != nil {
			c.rows.Failures.Add(c.rows.Errorf(rows[i], "%w", e.err))
			return nil
		}
		labels := e.fill(x, y)
		if c.count(rows[i], e, labels); labels == 0 {
			return nil
		}
		weights = append(weights, float32(labels))
		return p.addFloats(c.rows.ID(rows[i]), x, y...)
	})
	p.w.Weigh(weights)
	return err
}

// encode tokenizes a row.
func (c *chatWriter) encode(row int) (e encodedChat) {
	fields, err := c.rows.Fields(row, nil)
	if err != nil {
		return encodedChat{err: err}
	}
	of := func(key string) []byte {
		if i := slices.Index(c.rows.Header, key); i >= 0 {
			return fields[i]
		}
		return nil
	}
	parsed, err := chat.Parse(chat.Row{Messages: of("messages"), Prompt: of("prompt"), Completion: of("completion"), Tools: of("tools")})
	if e.err = err; err == nil {
		e.ids, e.answers, e.err = c.encoder.Encode(parsed, c.text.Length)
	}
	return e
}

// fill writes the record of a chat and returns its number of labels.
func (e encodedChat) fill(x, y []float32) (labels int) {
	for t := range x {
		x[t], y[t] = Padding, Padding
	}
	read := 0
	for _, a := range e.answers {
		for t := max(1, a.Lo); t < min(a.Hi, len(x)); t++ {
			y[t-1], labels, read = float32(e.ids[t]), labels+1, t
		}
	}
	for t, id := range e.ids[:read] {
		x[t] = float32(id)
	}
	return labels
}

// count adds a chat to the statistics.
func (c *chatWriter) count(row int, e encodedChat, labels int) {
	end := e.answers[len(e.answers)-1].Hi
	switch c.longest = max(c.longest, len(e.ids)); {
	case labels == 0:
		c.lost = append(c.lost, row)
		return
	case end > c.text.Length:
		c.truncated = append(c.truncated, row)
	case !slices.Contains(c.text.Ends(), e.ids[end-1]):
		c.endless = append(c.endless, row)
	}
	c.chats, c.tokens, c.labels = c.chats+1, c.tokens+min(end, c.text.Length), c.labels+labels
}

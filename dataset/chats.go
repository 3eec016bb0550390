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
	"github.com/dlnode/dlnode/internal/data/source"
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
	t := c.table()
	return errors.Join(t.check(), field.Between("sequence_length", c.SequenceLength, 2, maxSequence))
}

// table returns the files as a table, in which each key is a column.
func (c *Chats) table() Table {
	t := tableDefaults()
	t.Path, t.Test, t.TestSplit, t.OnBroken, t.Shuffle = c.Path, c.Test, c.TestSplit, c.OnBroken, c.orderKey(0)
	return t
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
	env.Fitted = nil
	key := func(_ *source.Table, h hash.Hash) error { return json.NewEncoder(h).Encode(text) }
	return decodeRecords(ctx, env, spec, key, func(ctx context.Context, w *setWriter, rows *source.Records) error {
		if part != "" {
			rows.Select(part)
		}
		return (&chatWriter{w: w, rows: rows, text: text, encoder: encoder}).writeAll(ctx)
	})
}

// chatWriter packs chats. The weight of a sample is its number of labels.
type chatWriter struct {
	w       *setWriter
	rows    *source.Records
	text    *Windows
	encoder chat.Encoder
	sizes   []chatSize // by row
}

// chatSize describes a tokenized chat.
type chatSize struct {
	valid  bool
	tokens int  // in the whole chat
	end    int  // tokens up to the end of the last answer
	labels int  // in the record
	stops  bool // the last answer ends with an end token
}

func (c *chatWriter) writeAll(ctx context.Context) error {
	if h := c.rows.Header; !slices.Contains(h, "messages") && !slices.Contains(h, "completion") {
		return c.rows.Errorf(slices.Min(c.rows.Train), `the keys are %s, want either "messages", or "prompt" and "completion"`, diag.List(h))
	}
	n := c.text.Length
	c.sizes = make([]chatSize, c.rows.Len())
	if err := c.w.write(ctx, c.rows, Info{
		Name: "chats", Input: []int{n}, Target: n, Sequence: true, Padded: true, Classes: c.text.Tokenizer.Size(), Preprocess: &Preprocess{Windows: c.text},
	}, c.encode); err != nil {
		return err
	}
	return c.summarize()
}

// encode tokenizes a row.
func (c *chatWriter) encode(row int, fields [][]byte, x, y []float32) error {
	of := func(key string) []byte {
		if i := slices.Index(c.rows.Header, key); i >= 0 {
			return fields[i]
		}
		return nil
	}
	parsed, err := chat.Parse(chat.Row{Messages: of("messages"), Prompt: of("prompt"), Completion: of("completion"), Tools: of("tools")})
	if err != nil {
		return err
	}
	ids, answers, err := c.encoder.Encode(parsed, len(x))
	if errors.Is(err, chat.ErrLimit) { // which may depend on the machine
		return fatalError{err}
	} else if err != nil {
		return err
	}
	end, labels := answers[len(answers)-1].Hi, chat.Fill(x, y, ids, answers)
	c.sizes[row] = chatSize{true, len(ids), end, labels, labels > 0 && end <= len(x) && slices.Contains(c.text.Ends(), ids[end-1])}
	if labels == 0 {
		return errLeftOut
	}
	return nil
}

// summarize weighs the samples that were written, and reports on them.
func (c *chatWriter) summarize() error {
	var chats, tokens, labels, longest int
	var truncated, lost, endless []int // rows whose answers are incomplete, are beyond the sequence length, or lack an end token
	n := c.text.Length
	for k, p := range c.w.parts {
		var weights []float32
		for _, row := range [][]int{c.rows.Train, c.rows.Test}[k] {
			s := c.sizes[row]
			switch longest = max(longest, s.tokens); {
			case !s.valid:
				continue
			case s.labels == 0:
				lost = append(lost, row)
				continue
			case s.end > n:
				truncated = append(truncated, row)
			case !s.stops:
				endless = append(endless, row)
			}
			chats, tokens, labels = chats+1, tokens+min(s.end, n), labels+s.labels
			weights = append(weights, float32(s.labels))
		}
		p.Weigh(weights)
	}
	if c.w.least() == 0 {
		return c.rows.Errorf(slices.Min(lost), "no answer starts within the first %d tokens, here or in any other chat of this split (increase sequence_length)", n)
	}
	c.w.Note("chats: %d, with %d tokens, of which %d are in answers; the longest has %d tokens", chats, tokens, labels, longest)
	c.warn(truncated, fmt.Sprintf("chats that are truncated to %d tokens (sequence_length)", n))
	c.warn(lost, fmt.Sprintf("chats that are skipped because no answer starts within %d tokens (sequence_length)", n))
	c.warn(endless, "chats whose answers lack an end token, so that generation will not stop (set eos_token_id in generation_config.json)")
	return nil
}

// warn reports how many rows have a problem, if any.
func (c *chatWriter) warn(rows []int, problem string) {
	if len(rows) > 0 {
		c.w.Warn("%s: %d, such as %s", problem, len(rows), c.rows.Origin(slices.Min(rows)))
	}
}

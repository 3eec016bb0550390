package dataset

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Chats reads conversations for fine-tuning a language model. Each record of a table is one sample. It has either messages, each
// with a role and a content, or a prompt and a completion. The usual keys of OpenAI's format, of Alpaca and of ShareGPT are
// recognized, and other keys can be named.
//
// The model's chat template converts each chat to text. The loss is the mean over the tokens of all answers in the global batch.
// Files that are named after splits, such as train.jsonl and valid.jsonl, form the training, validation and test sets.
type Chats struct {
	Path           string  `yaml:"path" json:"-"`                                          // a table such as a JSON Lines file, a directory, a zip file, or a pattern such as data/train-*.jsonl
	Test           string  `yaml:"test" json:"-"`                                          // the test set, in any form that path accepts
	TestSplit      float64 `yaml:"test_split" json:"test_split"`                           // fraction of the chats to use as the test set
	Tokenizer      string  `yaml:"tokenizer" json:"-"`                                     // directory with the model's tokenizer and chat template; by default those of the pretrained model
	SequenceLength int     `yaml:"sequence_length" json:"sequence_length"`                 // maximum number of tokens per chat; longer chats are truncated at the end
	OnBroken       string  `yaml:"on_broken" json:"on_broken"`                             // how to handle an invalid record: "fail" or "skip"
	Delimiter      string  `yaml:"delimiter,later,omitempty" json:"delimiter,omitempty"`   // field delimiter of a CSV file, as for csv; detected by default
	Encoding       string  `yaml:"encoding,later,omitempty" json:"encoding,omitempty"`     // character encoding, such as "windows-1252"; detected by default
	Sheet          string  `yaml:"sheet,later,omitempty" json:"sheet,omitempty"`           // name of the sheet in an Excel workbook; the first sheet by default
	Where          string  `yaml:"where,later,omitempty" json:"where,omitempty"`           // conditions that select the records, as for csv
	Partitions     bool    `yaml:"partitions,later,omitempty" json:"partitions,omitempty"` // whether directories named KEY=VALUE are columns, as for csv
	Thinking       string  `yaml:"thinking,later,omitempty" json:"thinking,omitempty"`     // whether the prompts let a reasoning model think: "on" or "off"; by default on if most chats have reasoning
	ChatKeys       `yaml:",inline"`
	RowOrder       `yaml:",inline"`
}

// ChatKeys maps the keys or columns of a record to a chat. A field that is not set selects the usual key, if the records have one.
// The lists are pointers, so that [Chats] and [Windows] remain comparable.
type ChatKeys struct {
	Messages       string    `yaml:"messages,later,omitempty" json:"messages,omitempty"`               // key of the list of messages
	Prompt         *[]string `yaml:"prompt,later,omitempty" json:"prompt,omitempty"`                   // keys of the user's message, whose texts are joined with an empty line
	Completion     string    `yaml:"completion,later,omitempty" json:"completion,omitempty"`           // key of the answer; it replaces the last answer of the messages
	Reasoning      string    `yaml:"reasoning,later,omitempty" json:"reasoning,omitempty"`             // key of the reasoning, which precedes the last answer in a think block
	System         string    `yaml:"system,later,omitempty" json:"system,omitempty"`                   // key of the system prompt
	History        string    `yaml:"history,later,omitempty" json:"history,omitempty"`                 // key of earlier turns, as pairs of a question and its answer
	Tools          string    `yaml:"tools,later,omitempty" json:"tools,omitempty"`                     // key of the definitions of tools
	Role           string    `yaml:"role,later,omitempty" json:"role,omitempty"`                       // key of the role in each message; "role" or "from" by default
	Content        string    `yaml:"content,later,omitempty" json:"content,omitempty"`                 // key of the text in each message; "content", "value" or "text" by default
	UserRoles      *[]string `yaml:"user_roles,later,omitempty" json:"user_roles,omitempty"`           // other names of the user's role
	AssistantRoles *[]string `yaml:"assistant_roles,later,omitempty" json:"assistant_roles,omitempty"` // other names of the assistant's role
	Ignore         *[]string `yaml:"ignore,later,omitempty" json:"ignore,omitempty"`                   // keys that are neither used nor reported
}

func (k ChatKeys) unset() bool { return k == ChatKeys{} }

func (k ChatKeys) mapping() chat.Keys {
	list := func(p *[]string) []string { return *cmp.Or(p, new([]string)) }
	return chat.Keys{
		Messages: k.Messages, Prompt: list(k.Prompt), Completion: k.Completion, System: k.System, History: k.History, Tools: k.Tools, Reasoning: k.Reasoning,
		Role: k.Role, Content: k.Content, UserRoles: list(k.UserRoles), AssistantRoles: list(k.AssistantRoles), Ignore: list(k.Ignore),
	}
}

func chatKeysOf(k chat.Keys) ChatKeys {
	list := func(keys []string) *[]string {
		if len(keys) == 0 {
			return nil
		}
		return &keys
	}
	if k.UsualCompletion && k.Messages != "" { // to name it would replace the answers of the messages
		k.Completion = ""
	}
	return ChatKeys{
		Messages: k.Messages, Prompt: list(k.Prompt), Completion: k.Completion, System: k.System, History: k.History, Tools: k.Tools, Reasoning: k.Reasoning,
		Role: k.Role, Content: k.Content, UserRoles: list(k.UserRoles), AssistantRoles: list(k.AssistantRoles), Ignore: list(k.Ignore),
	}
}

func newChats() *Chats { return &Chats{SequenceLength: 1024, OnBroken: "fail"} }

// Kind returns "chats".
func (*Chats) Kind() string { return "chats" }

func (c *Chats) descriptor() descriptor {
	return descriptor{
		Set:         trait.Set{Samples: trait.Chats, Length: &c.SequenceLength, Prompt: strings.Join(c.mapping().Prompt, ","), Fields: c.jobFields},
		Description: Description{Path: c.Path, Table: true, Where: c.Where},
		testSplit:   &c.TestSplit, onBroken: &c.OnBroken, encoding: &c.Encoding, mayHoldOut: true,
		open: c.open, adopts: allIf(c.accepts), rows: c.tableSource,
		forPath: c.forPath, openFor: c.openFor, detect: detectChats, rank: labeledData,
	}
}

func detectChats(_ context.Context, p *probe) (*Guess, error) {
	if p.rows == nil || p.Input != languageInput {
		return nil, nil
	}
	found, err := p.records()
	if err != nil || found.text != "" {
		return nil, err
	}
	spec := newChats()
	spec.Path, spec.Where, spec.ChatKeys, spec.Thinking = p.rows.Path, p.Where, found.keys, found.thinking
	spec.Partitions = p.rows.Partitions
	return &Guess{
		Spec: spec, Notes: found.notes, ChatLengths: found.lengths, AnswersRepeat: found.repeats, records: found.count,
	}, nil
}

func (c *Chats) jobFields(bool) trait.Fields {
	t := c.table()
	f := t.fields()
	f.Add("messages", c.Messages, "the list of messages")
	f.Add("prompt", c.mapping().Prompt, "the user's message")
	f.Add("completion", c.Completion, "the answer to learn")
	f.Add("reasoning", c.Reasoning, "learned before the answer")
	f.Add("system", c.System, "the system prompt")
	f.Add("history", c.History, "earlier turns")
	f.Add("tools", c.Tools, "the definitions of tools")
	f.Add("thinking", c.Thinking, "on or off, in training, scores and exports")
	f.Add("sequence_length", c.SequenceLength, "longer chats are truncated")
	addSplit(&f, c.TestSplit, c.OnBroken)
	return f
}

// Validate implements [Spec].
func (c *Chats) Validate() error {
	if c.Path == "" {
		return field.Given("path", c.Path, "the path of a JSON Lines file")
	}
	t := c.table()
	return errors.Join(t.check(), field.Between("sequence_length", c.SequenceLength, 2, maxSequence),
		field.Check(c.Thinking == "" || c.Thinking == chat.ThinkingOn || c.Thinking == chat.ThinkingOff, "thinking", c.Thinking, "on or off"))
}

// table returns the files as a table, in which each key is a column.
func (c *Chats) table() Table {
	t := tableDefaults()
	t.Path, t.Test, t.TestSplit, t.OnBroken, t.Shuffle = c.Path, c.Test, c.TestSplit, c.OnBroken, c.orderKey(0)
	t.Delimiter, t.Encoding, t.Sheet, t.Where = cmp.Or(c.Delimiter, t.Delimiter), c.Encoding, c.Sheet, c.Where
	t.Partitions = c.Partitions
	return t
}

func (c *Chats) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	var text *Windows
	switch {
	case c.Tokenizer != "":
		text, err = env.openWindows(c.Tokenizer, c.SequenceLength)
	case env.Fitted != nil:
		text = new(*env.Fitted.Preprocess.Windows)
		text.Length, text.TextKey, text.ChatKeys = c.SequenceLength, "", ChatKeys{}
		if text.Model != nil { // what a run has recorded about its own chats
			text.Model = new(*text.Model)
			text.Model.System = ""
		}
	default:
		err = field.Given("tokenizer", "", "the directory of a language model, since the job has no pretrained model")
	}
	if err != nil {
		return nil, nil, err
	}
	return c.decode(ctx, env, c, text, "")
}

func (c *Chats) tableSource(env Env, other *Other) (*source.Table, error) {
	return c.table().sourceFor(tableUse{order: c.RowOrder, jsonFields: true}, env, other)
}

func (*Chats) accepts(steps *Preprocess) bool { return steps.Windows != nil }

// forPath returns a spec that reads path as chats, or nil. Unless c is the job's own spec, it needs a published model and records at path.
func (c *Chats) forPath(o *Other, path string, job Spec) Spec {
	model := o.steps().Windows
	if model == nil || (job != c && (model.Model == nil || !hasRecords(path))) {
		return nil
	}
	return &Chats{Path: path, SequenceLength: model.evaluated(), OnBroken: "skip", RowOrder: RowOrder{KeepOrder: true}}
}

// openFor reads chats. Records without their usual keys are read as dlnode init would read them, or else as documents.
func (c *Chats) openFor(ctx context.Context, env Env, o *Other) (train, test Dataset, err error) {
	if !c.accepts(o.steps()) {
		return nil, nil, o.wrongKind("chats")
	}
	model := o.steps().Windows
	train, test, chatsErr := c.decode(ctx, env, o, model, o.Part)
	if !errors.Is(chatsErr, chat.ErrNoChats) {
		return train, test, chatsErr
	}
	documents := Corpus{Path: c.Path, OnBroken: c.OnBroken, Text: cmp.Or(model.TextKey, "text"), EndToken: model.EndToken, Tokenizer: ofModel}
	if found, surveyErr := surveyRecords(ctx, c.table(), Hints{}, env); surveyErr == nil && c.unset() && model.TextKey == "" {
		if found.text == "" {
			return o.openGuessed(ctx, env, *c, found.keys, found.notes)
		}
		documents.Text = found.text
	}
	if train, test, err = documents.openFor(ctx, env, &Other{Spec: &documents, Part: o.Part, Like: o.Like, Required: o.Required}); err != nil {
		err = fmt.Errorf("%w; as documents: %w\nTo read the data as a job does, specify the job file with --on", chatsErr, err)
	}
	return train, test, err
}

// openGuessed reads chats with keys that the notes explain.
func (o *Other) openGuessed(ctx context.Context, env Env, c Chats, keys ChatKeys, notes []string) (train, test Dataset, err error) {
	c.ChatKeys = keys
	spec := *o
	spec.Spec = &c
	if train, test, err = c.decode(ctx, env, &spec, o.Like.Preprocess.Windows, o.Part); err != nil {
		return nil, nil, err
	}
	m := manifestOf(train)
	for _, text := range notes {
		m.Notes = append(m.Notes, diag.Note{Text: text})
	}
	return train, test, nil
}

// decode tokenizes and packs the chats, unless they are cached. If part is set, it packs only that split.
func (c *Chats) decode(ctx context.Context, env Env, spec Spec, text *Windows, part string) (train, test Dataset, err error) {
	encoder, err := text.chatEncoder()
	if err != nil {
		return nil, nil, err
	}
	unchecked := numerics.UncheckedChats.In(env.Numerics) && c.unset()
	encoder.AsFinished = numerics.FinishedChats.In(env.Numerics) && c.Thinking == "" && text.thinking() == ""
	env.Fitted = nil
	text = new(*text) // the writer completes it
	if encoder.Template != nil {
		encoder.Template.Approximate = numerics.ApproximateTemplates.In(env.Numerics) && c.unset()
	}
	key := func(_ *source.Table, h hash.Hash) error { return json.NewEncoder(h).Encode(text) }
	return decodeRecords(ctx, env, spec, key, func(ctx context.Context, w *setWriter, rows *source.Records) error {
		writer := &chatWriter{w: w, rows: rows, text: text, encoder: encoder}
		keys := c.mapping()
		if part != "" {
			rows.Select(part)
			if c.unset() {
				keys = text.ChatKeys.mapping().Within(rows.Header)
			}
		}
		if err := writer.prepare(keys, unchecked); err != nil {
			return rows.Errorf(slices.Min(rows.Train), "%w", err)
		}
		if err := writer.identify(ctx); err != nil {
			return err
		}
		if !encoder.AsFinished {
			if err := writer.chooseThinking(c.Thinking, part != ""); err != nil {
				return err
			}
		}
		rows.Arrange()
		if err := writer.writeAll(ctx); err != nil || part != "" || unchecked {
			return err
		}
		if encoder.Template == nil {
			w.Warn("the model has no chat template, so each answer follows its prompt without a separator (use an instruction-tuned model, or set tokenizer to the directory of one)")
		}
		text.ChatKeys = chatKeysOf(writer.keys) // the packs record text when they are finished
		if text.Model != nil {
			text.Model.System = writer.sharedSystem()
		}
		return nil
	})
}

// identify gives the chats their keys. An edit of the system prompt makes no new record, unless it is what tells most chats apart.
// It also counts the chats with reasoning.
func (c *chatWriter) identify(ctx context.Context) error {
	by := func(rows *source.Records, scheme record.Scheme) error {
		return rows.Identify(ctx, scheme, record.SameStart, func(dst []byte, _ int, fields [][]byte) []byte {
			parsed, parseErr := c.parse(fields)
			if parseErr != nil { // it is reported when it is encoded
				return dst
			}
			if scheme == record.Chat { // the first pass
				c.count.add(parsed)
			}
			return parsed.AppendInputs(dst, scheme == record.ChatWithSystem)
		})
	}
	most := cmp.Or(len(c.rows.Evaluated), c.rows.Len()-c.rows.Omitted) / 2
	if err := by(c.rows, record.Chat); err != nil || c.rows.Repeats <= most {
		return err
	}
	whole := *c.rows
	err := by(&whole, record.ChatWithSystem)
	if whole.Repeats <= most {
		*c.rows = whole
	}
	return err
}

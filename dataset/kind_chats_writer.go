package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unique"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/source"
)

// chatWriter packs chats. The weight of a sample is its number of labels.
type chatWriter struct {
	w       *setWriter
	rows    *source.Records
	text    *Windows
	encoder chat.Encoder
	keys    chat.Keys
	read    func(fields [][]byte) (*chat.Chat, error)
	parse   func(fields [][]byte) (*chat.Chat, error) // like read, without the checks of the template
	facts   []chatFacts                               // by row
	shared  chatPrefixes
	count   reasoningCount // set by identify
}

// chatFacts describes a valid chat.
type chatFacts struct {
	tokens  int // in the whole chat
	end     int // tokens up to the end of the last answer
	labels  int // in the sample
	system  unique.Handle[string]
	remarks []diag.Note // as in chat.Chat
	unused  []string
}

// prepare selects how the records are read. If unchecked is set, they follow the rule numerics.UncheckedChats.
func (c *chatWriter) prepare(keys chat.Keys, unchecked bool) (err error) {
	header := c.rows.Header
	if unchecked {
		c.read = func(fields [][]byte) (*chat.Chat, error) {
			of := func(key string) []byte {
				if i := slices.Index(header, key); i >= 0 {
					return fields[i]
				}
				return nil
			}
			return chat.Parse(chat.Row{Messages: of("messages"), Prompt: of("prompt"), Completion: of("completion"), Tools: of("tools")})
		}
		c.parse = c.read
		return nil
	}
	c.parse = func(fields [][]byte) (*chat.Chat, error) { return c.keys.Read(header, fields) }
	var tokens []string
	for _, id := range c.encoder.Markup() {
		token, _ := c.text.Tokenizer.Token(id)
		tokens = append(tokens, token)
	}
	c.read = func(fields [][]byte) (*chat.Chat, error) {
		parsed, err := c.parse(fields)
		if err == nil && !numerics.UnlimitedMessages.In(c.w.numerics) {
			err = parsed.CheckSize()
		}
		if err == nil {
			err = c.encoder.Check(parsed, tokens)
		}
		return parsed, err
	}
	keys.Numerics = c.w.numerics
	c.keys, err = keys.Resolve(header)
	return err
}

func (c *chatWriter) writeAll(ctx context.Context) error {
	n := c.text.Length
	c.facts = make([]chatFacts, c.rows.Len())
	if err := c.w.writeChats(ctx, c.rows, Info{
		Name: "chats", Input: []int{n}, Target: n, Sequence: true, Padded: true, Classes: c.text.classes(), Preprocess: &Preprocess{Windows: c.text},
	}, c.encode); err != nil {
		return err
	}
	return cmp.Or(c.account(ctx), c.summarize())
}

// account records the roles of the keys, unless they follow the rule numerics.UncheckedChats. Every answer is assumed
// to be correct.
func (c *chatWriter) account(ctx context.Context) error {
	if len(c.keys.OfRecord()) == 0 {
		return nil
	}
	unread := map[string]bool{}
	for _, f := range c.facts {
		for _, key := range f.unused {
			unread[key] = true
		}
	}
	c.keys.Account(c.rows.Usage, c.rows.Header, unread)
	err := c.rows.Observe(ctx)
	c.w.account(c.rows.Usage)
	return err
}

// isAccounted reports whether a key that the chats don't read has a role or a warning of its own.
func (c *chatWriter) isAccounted(key string) bool {
	return slices.ContainsFunc(c.w.manifest.Fields, func(f schema.Field) bool {
		return f.Name == key && (f.Role == schema.Selector || f.Ratings != nil)
	})
}

// encode tokenizes a row.
func (c *chatWriter) encode(row int, fields [][]byte) (x, y []float32, err error) {
	var ids []int32
	var answers []chat.Span
	parsed, err := c.read(fields)
	if err == nil {
		ids, answers, err = c.encoder.Encode(parsed, c.text.Length)
	}
	var whole int // the tokens of a truncated chat, whose later answers ids may lack
	if len(ids) > c.text.Length {
		whole, err = c.encoder.Length(parsed)
	}
	if errors.Is(err, chat.ErrLimit) { // which may depend on the machine
		return nil, nil, fatalError{err}
	} else if err := cmp.Or(err, c.text.CheckTokens(ids)); err != nil {
		return nil, nil, err
	}
	x, y = c.w.newChat(len(ids), c.text.Length)
	c.encoder.CheckVocabulary(parsed, ids)
	f := &c.facts[row]
	*f = chatFacts{tokens: max(len(ids), whole), labels: chat.Fill(x, y, ids, answers), system: unique.Make(parsed.System()), remarks: parsed.Remarks, unused: parsed.Unused}
	if len(answers) == 0 {
		return nil, nil, errLeftOut
	}
	warn := func(format string, args ...any) {
		f.remarks = append(f.remarks, diag.Note{Warning: true, Text: fmt.Sprintf(format, args...)})
	}
	switch f.end = answers[len(answers)-1].Hi; {
	case f.labels == 0:
		warn("that are skipped because no answer starts within %d tokens (sequence_length)", c.text.Length)
		return nil, nil, errLeftOut
	case f.end > c.text.Length:
		warn("that are truncated to %d tokens (sequence_length)", c.text.Length)
	case !slices.Contains(c.text.Ends(), ids[f.end-1]):
		warn("whose answers lack an end token, so that generation will not stop (set eos_token_id in generation_config.json)")
	}
	c.shared.add(f.system, x, y)
	return x, y, nil
}

// summarize weighs the samples that were written, and reports on the chats.
func (c *chatWriter) summarize() error {
	var chats, tokens, labels, longest int
	for k, p := range c.w.parts {
		var weights []float32
		rows := [][]int{c.rows.Train, c.rows.Test}[k]
		for _, row := range rows {
			f := c.facts[row]
			longest = max(longest, f.tokens)
			if f.labels > 0 {
				chats, tokens, labels = chats+1, tokens+min(f.end, c.text.Length), labels+f.labels
				weights = append(weights, float32(f.labels))
			}
		}
		if weights == nil {
			reasons := mapped(c.remarks(slices.Sorted(slices.Values(rows))), func(n diag.Note) string { return n.Text })
			return c.rows.Errorf(slices.Min(rows), "no chat of this split has an answer to train on (%s)", strings.Join(reasons, "; "))
		}
		p.Weigh(weights)
	}
	for _, p := range c.w.parts {
		p.Info.Longest = min(longest, c.text.Length)
		c.shared.describe(&p.Info)
	}
	c.w.Note("chats: %d, with %d tokens, of which %d are in answers; the longest has %d tokens", chats, tokens, labels, longest)
	*c.w.Log = append(*c.w.Log, c.remarks(slices.Sorted(slices.Values(slices.Concat(c.rows.Train, c.rows.Test))))...)
	return nil
}

// remarks counts the rows with each remark, and those with unused keys.
func (c *chatWriter) remarks(rows []int) (log diag.Log) {
	var kinds []diag.Note
	var withUnused []int
	having, unused := map[diag.Note][]int{}, map[string]bool{}
	for _, row := range rows {
		for _, n := range c.facts[row].remarks {
			if having[n] = append(having[n], row); len(having[n]) == 1 {
				kinds = append(kinds, n)
			}
		}
		for i, key := range slices.DeleteFunc(slices.Clone(c.facts[row].unused), c.isAccounted) {
			unused[key] = true
			if i == 0 {
				withUnused = append(withUnused, row)
			}
		}
	}
	if withUnused != nil {
		n := diag.Note{Warning: true, Text: fmt.Sprintf("with keys that are not used (%s; map them in the job, or list them in ignore)", diag.List(slices.Sorted(maps.Keys(unused))))}
		kinds, having[n] = append(kinds, n), withUnused
	}
	for _, n := range kinds {
		log = append(log, diag.Note{Warning: n.Warning, Text: fmt.Sprintf("chats %s: %d, such as %s", n.Text, len(having[n]), c.rows.Origin(having[n][0]))})
	}
	return log
}

// sharedSystem returns the system prompt of at least nine tenths of the training samples, or "". It warns of the exceptions.
func (c *chatWriter) sharedSystem() string {
	rows := slices.DeleteFunc(slices.Clone(c.rows.Train), func(row int) bool { return c.facts[row].labels == 0 })
	counts, usual := map[unique.Handle[string]]int{}, unique.Make("")
	for _, row := range rows {
		prompt := c.facts[row].system
		counts[prompt]++
		if counts[prompt] > counts[usual] {
			usual = prompt
		}
	}
	switch n := counts[usual]; {
	case n == len(rows):
		return usual.Value()
	case 10*n < 9*len(rows), usual.Value() == "", numerics.UnanimousSystem.In(c.w.numerics):
		return ""
	}
	other := slices.Min(slices.DeleteFunc(slices.Clone(rows), func(row int) bool { return c.facts[row].system == usual }))
	c.w.Warn("%d of %d chats have the system prompt %q, which becomes the model's default; the others differ, such as %s with %q",
		counts[usual], len(rows), diag.Short(usual.Value()), c.rows.Origin(other), diag.Short(c.facts[other].system.Value()))
	return usual.Value()
}

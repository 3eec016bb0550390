package dataset

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/format/advice"
)

// languageInput is the [Hints.Input] of a language model.
const languageInput = "language"

// languageRecords describes the records that a language model is trained on: chats, or else documents.
type languageRecords struct {
	text     string // the key of the documents; "" for chats
	keys     ChatKeys
	notes    []string // explain keys that are not the usual ones
	lengths  []int    // as Guess.ChatLengths
	repeats  bool     // as Guess.AnswersRepeat
	thinking string   // as Chats.Thinking
	count    int      // of the records, valid or not
}

func surveyRecords(ctx context.Context, rows Table, known Hints, env Env) (g *languageRecords, err error) {
	rows.OnBroken = "skip" // they are reported when the data is opened
	src, err := rows.records(env)
	if err != nil {
		return nil, err
	}
	err = src.With(ctx, func(r *source.Records) error {
		if err := rejectBarePairs(r, rows.Path); err != nil {
			return err
		}
		keys := slices.DeleteFunc(slices.Clone(r.Header), func(key string) bool { return r.Usage.Role(key) == schema.Selector })
		g, err = guessKeys(keys, rows.Path, known)
		unusualKeys := err != nil || g.notes != nil
		if unusualKeys && known.Target+known.Prompt == "" {
			err = cmp.Or(r.Nested(), err)
		}
		if err != nil {
			return err
		}
		g.count = r.Failures.Total - r.Omitted
		if g.text == "" && known.Model != nil {
			err = g.measure(ctx, r, known.Model)
		}
		return err
	})
	return g, err
}

// checkNotNested fails if the file is one nested JSON object. Other faults are reported when the data is opened.
func (p *probe) checkNotNested(ctx context.Context) error {
	rows := tableDefaults()
	rows.Path, rows.Encoding = p.path, p.Encoding
	src, err := rows.records(p.env)
	if err == nil {
		err = src.With(ctx, (*source.Records).Nested)
	}
	if errors.Is(err, diag.ErrNested) {
		return err
	}
	return nil
}

// guessKeys chooses which keys of a header to read.
func guessKeys(header []string, path string, known Hints) (*languageRecords, error) {
	g := &languageRecords{}
	keys, err := chat.Keys{Prompt: columnList(known.Prompt, header), Completion: known.Target}.Resolve(header)
	if m := known.Model; m != nil && m.Model != nil && strings.Contains(m.Model.Template, "think>") {
		keys.Reasoning = chat.ReasoningKey(chat.Others(header, keys.OfRecord()...))
	}
	if errors.Is(err, chat.ErrNoChats) {
		others := chat.Others(header, append(keys.OfRecord(), "split")...)
		switch text := chat.TextKey(header); {
		case known.Prompt != "" && len(others) == 1:
			keys.Completion = others[0]
		case known.Prompt != "":
			return nil, fmt.Errorf("%s: the keys are %s (name that of the answer with --target)", path, diag.List(header))
		case text != "" && (keys.Completion == "" || strings.EqualFold(keys.Completion, text)):
			return &languageRecords{text: text}, nil
		case slices.Contains(header, "source") && slices.Contains(header, "target") && (keys.Completion == "" || keys.Completion == "target"):
			keys.Prompt, keys.Completion = []string{"source"}, "target"
		case keys.Completion == "" && len(others) == 2:
			keys.Prompt, keys.Completion = others[:1], others[1]
		case keys.Completion != "" && text != "":
			keys.Prompt = []string{text}
		case keys.Completion != "" && len(others) == 1:
			keys.Prompt = others
		default:
			return nil, fmt.Errorf("%s: %w; dlnode init --target names the key of the answer, and --prompt that of the question", path, err)
		}
		g.notes = []string{fmt.Sprintf("The prompt is assumed to be in %q, and the answer in %q", keys.Prompt[0], keys.Completion)}
	} else if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if key := chat.ReasoningKey(chat.Others(header, keys.OfRecord()...)); key != "" && keys.Reasoning == "" {
		g.notes = append(g.notes, fmt.Sprintf("The model has no format for reasoning; to train on it anyway, add %s to the job's chats",
			advice.Set("reasoning", key)))
	}
	g.keys = chatKeysOf(keys)
	return g, nil
}

// The size of the sample whose lengths are measured.
const (
	maxMeasuredChats = 1000
	minMeasuredChats = 100
	measuredTokens   = 2 << 20 // with this many, minMeasuredChats are enough
)

// usesOfALabel is the mean number of sampled chats with the same answer from which answers count as labels.
const usesOfALabel = 4

// measure sets thinking, repeats and lengths from a fixed random sample of the chats. Invalid ones are reported when
// the data is opened.
func (g *languageRecords) measure(ctx context.Context, r *source.Records, model *Windows) error {
	keys, err := g.keys.mapping().Resolve(r.Header)
	if err != nil {
		return err
	}
	rows, count := split.Permutation(1, 0, r.Len())[:min(r.Len(), maxMeasuredChats)], new(reasoningCount)
	answers, answered := map[string]bool{}, 0
	if err := r.Each(ctx, rows, func(_ int, fields [][]byte) error {
		c, invalid := keys.Read(r.Header, fields)
		if invalid != nil {
			return nil
		}
		count.add(c)
		if answer := c.Last(); answer != "" { // a call of a tool has no text
			answers[answer], answered = true, answered+1
		}
		return nil
	}); err != nil {
		return err
	}
	g.repeats = answered >= usesOfALabel*max(1, len(answers))
	text, choice, err := model.withThinking(count.defaultThinking())
	if err != nil {
		return err
	}
	g.thinking = choice
	g.lengths, err = measureChats(ctx, r, rows, keys, &text)
	return err
}

// measureChats returns the sorted lengths of the valid chats among some rows.
func measureChats(ctx context.Context, r *source.Records, rows []int, keys chat.Keys, model *Windows) (lengths []int, err error) {
	encoder, err := model.chatEncoder()
	if err != nil {
		return nil, err
	}
	tokens := 0
	err = r.Each(ctx, rows, func(row int, fields [][]byte) error {
		if tokens > measuredTokens && len(lengths) >= minMeasuredChats {
			return nil
		}
		c, invalid := keys.Read(r.Header, fields)
		if invalid != nil || c.CheckSize() != nil {
			return nil
		}
		n, invalid := encoder.Length(c)
		if errors.Is(invalid, chat.ErrLimit) {
			return r.Errorf(row, "%w", invalid)
		}
		if invalid == nil && n > 0 {
			lengths = append(lengths, n)
			tokens += n
		}
		return nil
	})
	slices.Sort(lengths)
	return lengths, err
}

// columnList splits names at commas, unless it is the name of one column.
func columnList(names string, header []string) []string {
	if names != "" && slices.Contains(header, names) {
		return []string{names}
	}
	return mapped(strings.FieldsFunc(names, func(r rune) bool { return r == ',' }), strings.TrimSpace)
}

// rejectBarePairs fails for preference pairs that have no prompt: neither in a key, nor in lists of messages.
func rejectBarePairs(r *source.Records, path string) error {
	keys := chat.Others(r.Header, "source", "split")
	if what, _ := chat.Untrainable(keys); what != chat.PreferencePairs || len(keys) != 2 || r.Len() == 0 {
		return nil
	}
	fields, err := r.Fields(0, nil) // a broken record is reported when the data is opened
	if err == nil && !bytes.HasPrefix(fields[slices.Index(r.Header, keys[0])], []byte("[")) {
		return fmt.Errorf("%s: the records look like %s, on which dlnode does not train (to fine-tune on the preferred answers alone, "+
			"give each prompt a key of its own)", path, chat.PreferencePairs)
	}
	return nil
}

package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/data/source"
)

// languageInput is the [Hints.Input] of a language model.
const languageInput = "language"

// guessRecords returns the guess for the records that a language model is trained on: chats, or else documents.
func guessRecords(ctx context.Context, rows Table, answer string, env Env) (g *Guess, err error) {
	rows.OnBroken = "skip" // they are reported when the data is opened
	src, err := rows.records(env)
	if err != nil {
		return nil, err
	}
	var header []string
	if err := src.With(ctx, func(r *source.Records) error { header = r.Header; return nil }); err != nil {
		return nil, err
	}
	g = &Guess{}
	keys, err := chat.Keys{Completion: answer}.Resolve(header)
	if errors.Is(err, chat.ErrNoChats) {
		others := chat.Others(header, keys.Completion, keys.System, keys.History, keys.Tools)
		switch text := chat.TextKey(header); {
		case text != "" && keys.Completion == "":
			spec := newCorpus()
			spec.Path, spec.Text, spec.SequenceLength = rows.Path, text, guessedSequence
			return &Guess{Spec: spec}, nil
		case keys.Completion == "" && len(others) == 2:
			keys.Prompt, keys.Completion = others[:1], others[1]
		case keys.Completion != "" && (text != "" || len(others) == 1):
			keys.Prompt = []string{cmp.Or(text, others[0])}
		default:
			return nil, fmt.Errorf("%s: %w; dlnode init --target names the key of the answer", rows.Path, err)
		}
		g.Notes = []string{fmt.Sprintf("The prompt is assumed to be in %q, and the answer in %q", keys.Prompt[0], keys.Completion)}
	} else if err != nil {
		return nil, fmt.Errorf("%s: %w", rows.Path, err)
	}
	spec := newChats()
	spec.Path, spec.ChatKeys = rows.Path, chatKeysOf(keys)
	g.Spec = spec
	return g, nil
}

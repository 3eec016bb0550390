package draft

import (
	"context"
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/trait"
)

// splitNotes says what fromScratch holds out of a small dataset, if it splits off both a test set and a validation set.
func splitNotes(d subject) []string {
	test := dataset.Describe(d.Spec).TestSplit
	if test == 0 || d.Held || d.isCorpus() || d.Samples >= fewSamples {
		return nil
	}
	held := test + float64((1-test)*validationFor(d.Samples))
	return []string{fmt.Sprintf("%.0f%% of the samples are held out for testing and early stopping; to train on more, remove test_split from the job "+
		"(the scores are then optimistic, since their samples also choose the epoch)", 100*held)}
}

// withTestSplit opens guessed data again, with a test set if one can be split off. It replaces all, the data without a test set.
func withTestSplit(ctx context.Context, g *dataset.Guess, env dataset.Env, all dataset.Dataset) (train, test dataset.Dataset, err error) {
	const (
		enoughChats = 200 // each is scored by generating an answer
		fewest      = 30  // samples; a tenth of fewer would say nothing
	)
	traits, samples := trait.Of(g.Spec), all.Len()-dataset.HeldOut(all)
	if traits.TestSplit == nil || samples < fewest {
		return all, nil, nil
	}
	*traits.TestSplit = 0.1
	if traits.Samples == trait.Chats {
		*traits.TestSplit = min(0.1, twoDigits(enoughChats/float64(samples)))
	}
	if err := dataset.Close(all); err != nil {
		return nil, nil, err
	}
	if train, test, err = g.Open(ctx, env); err != nil && ctx.Err() == nil {
		g.Notes = append(g.Notes, "no test set can be split off: "+strings.SplitN(err.Error(), "\n", 2)[0])
		*traits.TestSplit = 0
		return g.Open(ctx, env)
	}
	if test != nil {
		g.Notes = append(g.Notes, fmt.Sprintf("%d samples are held out to score the best trial; to train on them, remove test_split", test.Len()))
	}
	return train, test, err
}

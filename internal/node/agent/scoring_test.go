package agent

import (
	"context"
	"errors"
	"testing"

	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// The first node needs an answer of the second, whose own computation never ends.
func TestNodesExchangeAnswersAndEndWithTheFirstScores(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	f := newCluster(t, smallTask(t))
	scorers := []chan *Scoring{make(chan *Scoring, 1), make(chan *Scoring, 1)}
	seed := ""
	for i, name := range []string{"a", "b"} {
		cfg := f.config(name, seed, 2)
		cfg.Scoring = func(s *Scoring) { scorers[i] <- s }
		f.start(t.Context(), cfg)
		if seed == "" {
			seed = f.awaitSeed()
		}
	}
	f.wg.Wait()
	first, second := <-scorers[0], <-scorers[1]
	own, other := first.Team(), second.Team()
	if own == nil || other == nil {
		t.Fatalf("the teams are %v and %v", own, other)
	}
	if rank, size := other.Place(); rank != 1 || size != 2 {
		t.Errorf("the second node has rank %d of %d", rank, size)
	}
	copied := make(chan *scorecard.Card)
	go func() {
		card, _ := second.Compute(t.Context(), func(string) {}, func(ctx context.Context) (*scorecard.Card, error) {
			other.Exchange([]scorecard.Answer{{Key: "an answer"}})
			<-ctx.Done()
			return nil, ctx.Err()
		})
		second.Close(t.Context())
		copied <- card
	}()
	card, err := first.Compute(t.Context(), nil, func(ctx context.Context) (*scorecard.Card, error) {
		for notify.Wait(ctx, nil, scoresPoll) {
			if arrived := own.Exchange(nil); len(arrived) > 0 {
				return &scorecard.Card{Notes: []string{arrived[0].Key}}, nil
			}
		}
		return nil, ctx.Err()
	})
	if err = errors.Join(err, first.Offer(card)); err != nil {
		t.Fatal(err)
	}
	if got := <-copied; got == nil || got.Notes[0] != "an answer" {
		t.Errorf("the second node has the scores %+v", got)
	}
	first.Close(t.Context())
}

package samples

import (
	"cmp"
	"slices"

	"github.com/dlnode/dlnode/observe"
)

// Results holds the example predictions and the confusion matrix of a run. It is immutable.
type Results struct {
	Classes   []string             `json:"classes,omitempty"` // labels of the rows of the matrix
	Confusion *observe.Confusion   `json:"confusion,omitempty"`
	Samples   *observe.Predictions `json:"predictions,omitempty"`
	Restored  int                  `json:"restored_epoch,omitempty"` // the epoch whose weights the run restores at its end, if that is not the last one

	// RestoredConfusion is the matrix of those weights, while Confusion is that of the last epoch.
	RestoredConfusion *observe.Confusion `json:"restored_confusion,omitempty"`
}

// AddTo adds the results to a run, unless they belong to an epoch that the run doesn't have: one of an earlier run in the same directory,
// or one that was rolled back. It prefers the confusion matrix of the restored weights, and otherwise keeps the run's
// if that is at least as recent.
func (r Results) AddTo(run *observe.Run) {
	newest := 0
	if len(run.Epochs) > 0 {
		newest = run.Epochs[len(run.Epochs)-1].Number
	}
	if r.Samples != nil && r.Samples.Epoch <= newest {
		run.Samples = r.Samples
	}
	isSaved := run.Confused != nil && run.Result != nil && run.Confused.Epoch == run.Result.BestEpoch
	switch c := r.Confusion; {
	case c == nil || c.Epoch > newest || isSaved:
	case r.RestoredConfusion != nil && run.State == "finished":
		run.Confused = r.RestoredConfusion
	case run.Confused == nil || run.Confused.Epoch < c.Epoch:
		run.Confused = c
	}
	if run.Confused != nil && len(r.Classes) == len(run.Confused.Counts) {
		run.Classes = r.Classes
	}
}

// Of returns the predictions of an epoch, or nil if there are none.
func (r Results) Of(epoch int) *observe.Predictions {
	for _, p := range epochsOf(r.Samples) {
		if p.Epoch == epoch {
			return &p
		}
	}
	return nil
}

// before returns the results without those of an epoch and of later ones.
func (r Results) before(epoch int) Results {
	if r.Confusion != nil && r.Confusion.Epoch >= epoch {
		r.Confusion = nil
	}
	r.Restored, r.RestoredConfusion = 0, nil // the run continues
	all := epochsOf(r.Samples)
	i := slices.IndexFunc(all, func(p observe.Predictions) bool { return p.Epoch >= epoch })
	if i >= 0 {
		r.Samples = together(all[:i], r.Restored)
	}
	return r
}

// join merges the results of two nodes.
func (r Results) join(other Results) Results {
	if r.Confusion == nil || other.Confusion != nil && other.Confusion.Epoch > r.Confusion.Epoch {
		r.Confusion, r.Classes = other.Confusion, other.Classes
	}
	r.Restored = max(r.Restored, other.Restored)
	r.RestoredConfusion = cmp.Or(r.RestoredConfusion, other.RestoredConfusion)
	all := slices.Concat(epochsOf(r.Samples), epochsOf(other.Samples))
	slices.SortStableFunc(all, func(a, b observe.Predictions) int { return cmp.Compare(a.Epoch, b.Epoch) })
	r.Samples = together(slices.CompactFunc(all, func(a, b observe.Predictions) bool { return a.Epoch == b.Epoch }), r.Restored)
	return r
}

// epochsOf lists the predictions of all epochs in order, each with all that is known of its samples.
func epochsOf(newest *observe.Predictions) (all []observe.Predictions) {
	if newest == nil {
		return nil
	}
	for _, p := range newest.Earlier {
		p.Part, p.Samples = newest.Part, slices.Clone(p.Samples)
		for i := range p.Samples[:min(len(p.Samples), len(newest.Samples))] {
			s, known := &p.Samples[i], newest.Samples[i]
			s.Sample, s.Picture, s.Text, s.Name, s.Label = known.Sample, known.Picture, known.Text, known.Name, known.Label
		}
		all = append(all, p)
	}
	last := *newest
	last.Earlier = nil
	return append(all, last)
}

// together is the inverse of epochsOf. It drops epochs whose samples differ from those of the latest one, since they belong to another run,
// and thins out the rest if there are many, but keeps the restored one.
func together(all []observe.Predictions, restored int) *observe.Predictions {
	if len(all) == 0 {
		return nil
	}
	newest := all[len(all)-1]
	for _, p := range all[:len(all)-1] {
		if p.Epoch != restored && !keeps(newest.Epoch, p.Epoch) || !slices.EqualFunc(p.Samples, newest.Samples, sameSample) {
			continue
		}
		p.Part, p.Samples = "", slices.Clone(p.Samples)
		for i := range p.Samples {
			s := &p.Samples[i]
			s.Sample, s.Picture, s.Text, s.Name, s.Label = "", "", "", "", ""
		}
		newest.Earlier = append(newest.Earlier, p)
	}
	return &newest
}

// sameSample reports whether two predictions are for the same sample. Its text may differ, since not every node knows
// the IDs of a row. The text of a chat, which has no output, is its prompt.
func sameSample(a, b observe.Prediction) bool {
	sameText := a.Text == b.Text || len(a.Output) > 0
	return a.Sample == b.Sample && a.Picture == b.Picture && sameText && a.Label == b.Label
}

// maxEpochs is how many earlier epochs are kept.
const maxEpochs = 64

// keeps reports whether an earlier epoch is kept: every one, or else every second, every fourth, and so on.
func keeps(newest, earlier int) bool {
	every := 1
	for newest/every > maxEpochs {
		every *= 2
	}
	return earlier%every == 0 || earlier == 1
}

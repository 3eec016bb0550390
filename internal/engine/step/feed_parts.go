package step

import (
	"slices"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/shard"
)

// An attempt can be assigned once it has the heads of its batches. A rank then needs only the parts that it computes.

// MissingParts returns the parts of an attempt's batches that have to arrive before a share is computed. They include
// those of its spot checks.
func MissingParts(t *Task, a *Attempt, share shard.Range) (parts []batches.Part) {
	if a.fed == nil {
		return nil
	}
	checked, first := a.extraSpotChecks(t, share), a.fed[0].firstID
	if a.Dispute.aboutVirtualWorker() { // it may have many microbatches
		share = shard.Range{Hi: Microbatches(t, a)}
	}
	for index, samples := range FedMicrobatches(t, a) {
		isChecked := slices.Contains(checked, index) && a.spotChecked(index).fed != nil
		if !isChecked && !a.computes(t, share, index) {
			continue
		}
		f := a.fedBatchOf(index)
		lo, hi := samples.Lo-int(f.firstID-first), samples.Hi-int(f.firstID-first)
		if t.readsWholeBatches() {
			lo, hi = 0, f.Len()
		}
		for _, p := range batches.Missing(f.batch.Parts(lo, hi)) {
			if !slices.Contains(parts, p) {
				parts = append(parts, p)
			}
		}
	}
	return parts
}

// readsWholeBatches reports whether a microbatch depends on the other samples of its batch: see masked_mean.go.
func (t *Task) readsWholeBatches() bool { return t.Model.WeighedOutputs() > 0 }

// Forecast says what a rank will need from the [NextBatch] of an attempt on, given its share of [MostUnits].
func Forecast(t *Task, a *Attempt, share shard.Range) batches.Forecast {
	f := batches.Forecast{Lo: share.Lo, Hi: share.Hi, Units: MostUnits(t)}
	f.Ahead = max(2*t.scheme.batches(), int(UpdateSteps(t, a.Step))) // two updates, or one round
	f.Place, f.UnitSamples = t.scheme.locate(t, len(a.fed))
	if f.UnitSamples > 0 && t.readsWholeBatches() && share.Len() > 0 { // the units divide each batch
		f.Lo, f.Hi = 0, f.Units
	}
	return f
}

package tuner

import (
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/tune"
)

// carry returns the values with which an edited search has the job that it had before with the values v. It returns
// nil if the new ranges and constraints exclude that job, or if the trials are now sampled, scored or pruned
// differently. Both searches must be pinned to the same numerics version.
func carry(before, edited *tune.Search, v tune.Values) tune.Values {
	sameScores := edited.Objective == before.Objective && edited.Stop == before.Stop
	sameSampling := edited.Method == before.Method && edited.Lag == before.Lag && edited.Seed == before.Seed
	if !sameScores || !sameSampling {
		return nil
	}
	carried := tune.Values{}
	for _, p := range edited.Params {
		if !p.Active(carried) {
			continue
		}
		x, had := v[p.Name]
		earlier := slices.IndexFunc(before.Params, func(q tune.Param) bool { return q.Name == p.Name })
		if !had || earlier < 0 {
			return nil
		}
		// Labels become longer when a similar choice is added. If the label is gone, the same index is tried.
		if place := placeOf(before.Params[earlier].Text(x), p.Choices); place >= 0 {
			x = float64(place)
		}
		if x < p.Min || x > p.Max {
			return nil
		}
		carried[p.Name] = x
	}
	jobBefore, errBefore := before.Job(v)
	jobAfter, errAfter := edited.Job(carried)
	if errBefore != nil || errAfter != nil || edited.Allows(carried) != nil {
		return nil
	}
	if !slices.Equal(jobBefore.Canonical(), jobAfter.Canonical()) {
		return nil
	}
	return carried
}

// placeOf returns the index of the choice that has a label, or the same number in another notation, or else -1.
func placeOf(label string, choices []string) int {
	x, errLabel := strconv.ParseFloat(label, 64)
	return slices.IndexFunc(choices, func(choice string) bool {
		y, errChoice := strconv.ParseFloat(choice, 64)
		sameNumber := errLabel == nil && errChoice == nil && x == y
		return choice == label || sameNumber
	})
}

package ui

import (
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/train/report"
)

// EpochText formats the metrics of an epoch in lines of at most width columns; 0 is no limit. It omits throughput,
// nodes and steps if they don't fit, then training metrics that have a validation counterpart. The rest continues
// on a second line: the loss and the validation metrics are never omitted.
func EpochText(e report.EpochEnd, rate float64, world, width int) string {
	p := Progress{Epoch: e.Epoch, Epochs: e.Epochs, Period: e.Period, Step: e.Step, Steps: e.Steps, World: world}
	parts := []part{{epochText(p), 0}, {stepText(p), rankSteps}}
	validated := slices.ContainsFunc(e.Values, func(v report.Value) bool { return strings.HasPrefix(v.Name, "val_") })
	for i, v := range journal.Labeled(e.Values, e.Tokens) {
		rank := 0
		if validated && i > 0 && !strings.HasPrefix(v.Name, "val_") {
			rank = rankTraining
		}
		parts = append(parts, part{valueOf(v).String(), rank})
	}
	parts = append(parts, part{rateText(rate), rankRate}, part{worldText(world), rankWorld})
	parts = slices.DeleteFunc(parts, func(p part) bool { return p.text == "" })
	if width <= 0 {
		return join(parts, gap)
	}
	for _, rank := range []int{rankRate, rankWorld, rankSteps, rankTraining} {
		if taken(parts) <= width {
			break
		}
		if rank == rankTraining && taken(parts)-(len(parts)-1)*(gap-1) <= width {
			return join(parts, 1)
		}
		parts = slices.DeleteFunc(parts, func(p part) bool { return p.rank == rank })
	}
	return fold(parts, width)
}

// Parts of an epoch's line that may be omitted; rank 0 is for the others.
const (
	rankSteps = iota + 1
	rankTraining
	rankRate
	rankWorld
)

// fold joins parts to lines, of which the further ones are indented.
func fold(parts []part, width int) string {
	var lines []string
	for len(parts) > 0 {
		n := 1
		for n < len(parts) && taken(parts[:n+1]) <= width {
			n++
		}
		lines = append(lines, join(parts[:n], gap))
		parts = parts[n:]
		if len(parts) > 0 {
			parts[0].text = "  " + parts[0].text
		}
	}
	return strings.Join(lines, "\n")
}

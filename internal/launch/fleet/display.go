package fleet

import (
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/train"
)

// DisplayProgress converts a node's progress for a display.
func DisplayProgress(p *train.Progress) ui.Progress {
	note := ""
	if p.Waiting != "" {
		note = "waiting for " + p.Waiting
	}
	return ui.Progress{
		Epoch: p.Epoch, Epochs: p.Epochs, Step: p.Step, Steps: p.Steps, Values: displayValues(p.Values),
		Samples: p.Samples, World: p.World, Note: note,
	}
}

// DisplayEpoch converts the end of an epoch for a display.
func DisplayEpoch(e *train.EpochEnd) ui.Epoch {
	return ui.Epoch{Epoch: e.Epoch, Epochs: e.Epochs, Step: e.Step, Steps: e.Steps, Values: displayValues(e.Values)}
}

func displayValues(all []train.Value) []ui.Value {
	values := make([]ui.Value, len(all))
	for i, v := range all {
		values[i] = ui.Value{Name: v.Name, Value: float64(v.Value)}
	}
	return values
}

package fleet

import (
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/train"
)

// DisplayProgress converts a node's progress for a display.
func DisplayProgress(p *train.Progress) ui.Progress { return ui.ProgressOf(p) }

// DisplayEpoch converts the end of an epoch for a display.
func DisplayEpoch(e *train.EpochEnd) train.EpochEnd { return *e }

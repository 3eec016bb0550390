package agent

import (
	"encoding/hex"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/train/report"
)

// reportEnd reports once that the run is finished, if the node stays up to serve the final state. Otherwise the result of Run reports it.
func (a *agent) reportEnd(now time.Time) {
	n := a.host.Node()
	if a.endReported || a.host.Exit() != nil || !n.Ended() || n.Saving() || !a.cfg.Stay && !n.Views().OthersLack() {
		return
	}
	a.endReported = true
	until := "until all other nodes have copied the final state"
	if a.cfg.Stay {
		until = "until it is stopped"
	}
	model, _ := a.host.Digests()
	a.Report(report.Event{Time: now, Kind: string(report.EventFinished), Step: n.State().Step, Text: fmt.Sprintf(
		"the run is finished, the model has SHA-256 %s; this node stays %s", hex.EncodeToString(model[:]), until)})
}

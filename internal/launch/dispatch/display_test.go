package dispatch

import (
	"bytes"
	"testing"

	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/train/report"
)

func TestProgressWaitsForTheLogsBeforeIt(t *testing.T) {
	const logs = `{"batches": {"logs": [{"transition": 1}]}}` + "\n"
	for _, c := range []struct {
		name                   string
		padding                int
		isPast, showsPastLogs  bool
		wantLogs, wantProgress bool
	}{
		{name: "new logs", wantLogs: true, wantProgress: true},
		{name: "past logs", isPast: true, wantProgress: true},
		{name: "past logs of calls", isPast: true, showsPastLogs: true, wantLogs: true, wantProgress: true},
		{name: "a full report", padding: 4 << 20, wantLogs: true},
	} {
		d := &display{merged: fleet.NewOutput(), showsPastLogs: c.showsPastLogs}
		r := host.Report{Lines: append(bytes.Repeat([]byte(" "), c.padding), logs...)}
		r.Phase, r.Progress = host.Running, &report.Progress{Step: 2}
		d.show(&machine{Machine: &Machine{}}, r, c.isPast, false)
		var hasLogs, hasProgress bool
		for _, s := range d.merged.Take() {
			hasLogs, hasProgress = hasLogs || s.Batches != nil, hasProgress || s.Progress != nil
		}
		if hasLogs != c.wantLogs || hasProgress != c.wantProgress {
			t.Errorf("%s: shows logs %t, and progress %t", c.name, hasLogs, hasProgress)
		}
	}
}

package replica

import (
	"fmt"
	"time"

	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// The plan of a job assumes the speed of CPUs, since no device may change a result. So only a measurement can show that
// the link is too slow for GPUs.
const (
	idleDeviceShare   = 1.0 / 3 // of the time of the updates, from which the all-reduce counts as their bound
	idleDeviceWindows = 5       // if standby pays, it has begun by then, and has given its own reason
)

// reportIdleDevice says once that the all-reduce bounds the first member's device, and what would help.
func (n *Node) reportIdleDevice(now time.Time) {
	g, t := n.gen, &n.gen.meter.all
	if n.measured.hasReportedIdleDevice || !n.task.IsOnDevice() || g.rank > 0 || g.view.World() == 1 {
		return
	}
	waited := t.took - t.update - t.slowest
	if g.meter.windows < idleDeviceWindows || waited < idleDeviceShare*t.took {
		return
	}
	n.measured.hasReportedIdleDevice = true
	const format = "the GPUs wait for the all-reduce %.0f%% of the time, or %.0f ms in each update. %s"
	text := fmt.Sprintf(format, 100*waited/t.took, 1000*waited/t.updates, idleDeviceRemedy(n.task.Job, g.view.World()))
	n.report(now, report.EventDevice, "", text, 0)
}

// idleDeviceRemedy is in the terms of Python, from which all jobs for devices come.
func idleDeviceRemedy(j *job.Job, nodes int) string {
	switch {
	case j.Batch.Pooled == 0:
		return fmt.Sprintf("Write machines=%d, which gives each whole batches and changes the model", nodes)
	case j.Sync == nil || j.Sync.Precision() > job.LeastBits:
		return "Use larger batches, or write a slower link=, with which the gradients are rounded to fewer bits"
	}
	return "Use larger batches"
}

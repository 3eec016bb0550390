//go:build linux || windows

package desktop

import (
	"time"

	"github.com/dlnode/dlnode/internal/sys/cores"
)

// meter measures the load with the counters of the kernel.
type meter struct {
	at   time.Time     // of the last reading
	free time.Duration // CPU time until then that no other program has used
}

// freeCPUs returns the mean number of CPUs that no other program has used since the last call.
func (m *meter) freeCPUs() (float64, error) {
	idle, err := idleTime()
	last := *m
	*m = meter{time.Now(), idle + cores.CPUTime()}
	return float64(m.free-last.free) / float64(m.at.Sub(last.at)), err
}

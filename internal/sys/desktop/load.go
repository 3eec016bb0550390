// Package desktop lets a process share a computer with the person who uses it. It prevents idle sleep, lowers the priority of the process,
// and notices when other programs need the CPUs.
package desktop

import (
	"context"
	"runtime"
	"time"

	"github.com/dlnode/dlnode/internal/sys/notify"
)

const sampleInterval = 500 * time.Millisecond

// WatchLoad calls changed when other programs begin or cease to need the CPUs that the given number of threads would use. It returns when
// ctx ends, or the load can't be measured.
//
// It measures what other programs use, not what this process gets: priorities don't apply between Linux's control groups, and a process
// that has given way asks for nothing.
func WatchLoad(ctx context.Context, threads int, changed func(busy bool)) error {
	var m meter
	if _, err := m.freeCPUs(); err != nil {
		return err
	}
	var d demand
	wanted, last := float64(min(threads, runtime.NumCPU())), time.Now()
	for notify.Wait(ctx, nil, sampleInterval) {
		free, err := m.freeCPUs()
		if err != nil {
			return err
		}
		now := time.Now()
		if d.observe(now.Sub(last), free/wanted) {
			changed(d.busy)
		}
		last = now
	}
	return nil
}

//go:build !unix && !windows

package cores

import "time"

// CPUTime returns 0: CPU time is not available on this system.
func CPUTime() time.Duration { return 0 }

//go:build !unix && !windows

// Package cputime measures the CPU time of this process.
package cputime

import "time"

// Used returns 0: CPU time is not available on this system.
func Used() time.Duration { return 0 }

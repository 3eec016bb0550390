//go:build !unix

// Package cputime measures the CPU time of this process.
package cputime

import "time"

// Used returns 0: this system has no such measure.
func Used() time.Duration { return 0 }

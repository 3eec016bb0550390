//go:build !linux

package proc

// AllowedCPUs returns nil: processes can't be restricted to CPUs on these systems.
func AllowedCPUs() []int { return nil }

// SortByCore does nothing.
func SortByCore([]int) {}

// StartOn calls start.
func StartOn(_ []int, start func() error) error { return start() }

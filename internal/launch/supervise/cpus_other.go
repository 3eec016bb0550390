//go:build !linux

package supervise

// allowedCPUs returns nil: processes can't be restricted to CPUs on these systems.
func allowedCPUs() []int { return nil }

func byCore([]int) {}

func startOn(_ []int, start func() error) error { return start() }

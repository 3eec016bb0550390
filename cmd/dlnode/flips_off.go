//go:build !flips

package main

import "github.com/dlnode/dlnode/internal/launch/runner"

// faults returns no faults except the brake, since this build lacks the tag flips: see flips_on.go.
func (m *Main) faults() (runner.Faults, error) { return runner.Faults{Brake: m.brake}, nil }

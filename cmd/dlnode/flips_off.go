//go:build !flips

package main

import "github.com/dlnode/dlnode/internal/launch/runner"

// faults returns only the brake in a program that is not built for tests, see flips_on.go.
func (m *Main) faults() (runner.Faults, error) { return runner.Faults{Brake: m.brake}, nil }

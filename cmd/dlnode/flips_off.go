//go:build !flips

package main

import "github.com/dlnode/dlnode/internal/node/agent"

// faults returns no faults except the brake, since this build lacks the tag flips: see flips_on.go.
func (m *Main) faults() (agent.Faults, error) { return agent.Faults{Brake: m.brake}, nil }

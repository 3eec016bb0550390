//go:build flips

package main

import (
	"github.com/dlnode/dlnode/internal/engine/fault"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/testutil/brake"
)

// faults reads the settings of tests: DLNODE_FLIP flips a bit in this node, see
// step.ParseFlip; DLNODE_EVEN gives slow nodes as many microbatches as fast ones; DLNODE_BRAKE
// names a brake.File. Only programs built with the tag flips have them.
func (m *Main) faults() (f agent.Faults, err error) {
	f.Brake, f.Even = brake.File(m.getenv(brake.Variable)), m.getenv("DLNODE_EVEN") != ""
	if text := m.getenv("DLNODE_FLIP"); text != "" {
		if f.Flip, err = fault.ParseFlip(text); err != nil {
			return f, usage("DLNODE_FLIP: %w", err)
		}
	}
	return f, nil
}

//go:build flips

package main

import (
	"github.com/dlnode/dlnode/internal/engine/fault"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/testutil/brake"
)

// configureFlips reads the settings of tests: DLNODE_FLIP flips a bit in this node, see
// step.ParseFlip; DLNODE_EVEN gives slow nodes as many microbatches as fast ones; DLNODE_BRAKE
// names a brake.File. Only programs built with the tag flips have them.
func (m *Main) configureFlips(cfg *agent.Config) (err error) {
	m.brake = brake.File(m.getenv(brake.Variable))
	cfg.Even = m.getenv("DLNODE_EVEN") != ""
	if text := m.getenv("DLNODE_FLIP"); text != "" {
		cfg.Flip, err = fault.ParseFlip(text)
	}
	return err
}

//go:build !flips

package main

import "github.com/dlnode/dlnode/internal/node/agent"

// configureFlips does nothing in a program that is not built for tests, see flips_on.go.
func (m *Main) configureFlips(*agent.Config) error { return nil }

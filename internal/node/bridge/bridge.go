// Package bridge forwards to internal/sys/bridge.
package bridge

import "github.com/dlnode/dlnode/internal/sys/bridge"

// Of returns the hidden value of v.
func Of[T any](v bridge.Holder[T]) *T { return bridge.Of(v) }

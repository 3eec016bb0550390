//go:build !linux

package main

// prepareAbort does nothing: these systems write no core files by default, and have no containers of their own.
func prepareAbort(bool) {}

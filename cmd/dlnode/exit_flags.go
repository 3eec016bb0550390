package main

import (
	"errors"

	"github.com/spf13/cobra"
)

// endFlags control how a node exits.
type endFlags struct {
	after    string // afterExit or afterStay
	leftCode int
}

// Values of --after-end.
const (
	afterExit = "exit"
	afterStay = "stay"
)

// lastFreeCode is the greatest exit code that a shell doesn't use for something else.
const lastFreeCode = 125

func (f *endFlags) add(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(&f.after, "after-end", afterExit, "`action` when the run is finished: exit, or stay until SIGTERM to serve the final state to late nodes and to 'dlnode status'")
	fl.IntVar(&f.leftCode, "left-code", codeDone, "exit `code` if SIGTERM or Ctrl-C stops an unfinished run, such as 75, so that a supervisor can tell it from success")
}

func (f *endFlags) validate() error {
	if f.after != afterExit && f.after != afterStay {
		return usage("--after-end: %q is not allowed (want %s or %s)", f.after, afterExit, afterStay)
	}
	if c := f.leftCode; c != codeDone && (c <= codeExpelled || c > lastFreeCode) {
		return usage("--left-code: %d is not allowed (want 0, or %d to %d: other codes are reserved)", c, codeExpelled+1, lastFreeCode)
	}
	return nil
}

// stays reports whether the node stays when the run is finished.
func (f *endFlags) stays() bool { return f.after == afterStay }

// errLeft is the error of a node that left before the run was finished. Nothing is printed for it.
var errLeft = errors.New("left before the end of the run")

// exit gives the error of a node that was asked to stop before the end its exit code. Without --left-code, a node that left has
// none.
func (f *endFlags) exit(err error) error {
	switch {
	case f.leftCode != codeDone && (errors.Is(err, errLeft) || errors.Is(err, errInterrupted)):
		return exit(f.leftCode, err)
	case errors.Is(err, errLeft):
		return nil
	}
	return err
}

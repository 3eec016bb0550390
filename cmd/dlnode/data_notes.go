package main

import (
	"github.com/dlnode/dlnode/dataset"
)

// noteLine returns a note as a line for people.
func noteLine(n dataset.Note) string {
	if n.Warning {
		return "warning: " + n.Text
	}
	return n.Text
}

package run

import (
	"fmt"

	"github.com/dlnode/dlnode/dataset"
)

// ConfigError reports an invalid flag, option or job.
type ConfigError struct{ Err error }

func (e *ConfigError) Error() string { return e.Err.Error() }
func (e *ConfigError) Unwrap() error { return e.Err }

// Invalid is like fmt.Errorf, and returns a ConfigError.
func Invalid(format string, args ...any) error { return &ConfigError{fmt.Errorf(format, args...)} }

// DataError reports a dataset that can't be read.
type DataError struct{ Err error }

func (e DataError) Error() string { return e.Err.Error() }
func (e DataError) Unwrap() error { return e.Err }

// StateError reports an initial state that can't be read: a checkpoint or a weights file.
type StateError struct{ error }

// Unwrap returns the cause.
func (e StateError) Unwrap() error { return e.error }

// NoteText returns a note as a line for people.
func NoteText(n dataset.Note) string {
	if n.Warning {
		return "warning: " + n.Text
	}
	return n.Text
}

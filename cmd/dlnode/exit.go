package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/remote"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/internal/node/devices"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/internal/sys/retry"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// Exit codes, see the package comment.
const (
	codeDone     = 0
	codeFailed   = 1
	codeUsage    = 2
	codeData     = 3
	codeForeign  = 4
	codeFatal    = 5
	codeExpelled = 6
)

// exitError is an error with its exit code.
type exitError struct {
	code int
	err  error
}

func (e *exitError) Error() string { return e.err.Error() }
func (e *exitError) Unwrap() error { return e.err }

// codeOf returns the exit code that an error was given or that follows from its cause, or 0 if it has none.
func codeOf(err error) int {
	if e, ok := errors.AsType[*exitError](err); ok {
		return e.code
	}
	switch {
	case is[*draft.ChangedError](err), is[access.RejectedError](err):
		return codeForeign
	case is[*memlimit.Error](err): // the job is valid, and may fit on the machine of the next start
		return codeFailed
	case retry.IsTransient(err):
		return codeFailed
	case devices.IsPermanent(err):
		return codeUsage
	case devices.HasFailed(err): // even if it has interrupted the reading of a state
		return codeFailed
	case is[*run.ConfigError](err), is[*rundir.InUseError](err), is[remote.DeniedError](err), is[locate.AmbiguousError](err):
		return codeUsage
	case is[run.DataError](err), is[run.StateError](err), is[task.SampleError](err):
		return codeData
	case is[*train.StrangerError](err), is[*train.OtherTrajectoryError](err), is[tuner.MismatchError](err),
		errors.Is(err, cluster.ErrSecret), errors.Is(err, infer.ErrIncompatible):
		return codeForeign
	case is[*train.FatalError](err):
		return codeFatal
	case is[supply.OtherSampleError](err): // the data was wrong when it was opened
		return codeData
	case is[*train.ExpelledError](err):
		return codeExpelled
	case is[*train.ConfigError](err), is[*train.NameTakenError](err), errors.Is(err, cluster.ErrLoopback):
		return codeUsage
	}
	return 0
}

// is reports whether an error has a cause of the type E.
func is[E error](err error) bool { return errors.As(err, new(E)) }

// exit gives an error an exit code, unless it is nil or has one.
func exit(code int, err error) error {
	if err == nil || codeOf(err) != 0 {
		return err
	}
	return &exitError{code, err}
}

// usage returns a usage error.
func usage(format string, args ...any) error {
	return exit(codeUsage, fmt.Errorf(format, args...))
}

// invalid returns the first error of checking flags, as a usage error.
func invalid(checks ...error) error { return exit(codeUsage, cmp.Or(checks...)) }

var errInterrupted = errors.New("interrupted") // by the user

// isStop reports whether an error only says that the command was asked to stop.
func isStop(err error) bool { return errors.Is(err, runner.ErrLeft) || errors.Is(err, errInterrupted) }

// dataError gives an error in reading data its exit code, unless the user has interrupted it.
func dataError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%w while reading the data; it will be read again at the next start", errInterrupted)
	}
	return exit(codeData, err)
}

// loadError passes an error of package run through dataError if the data caused it. It reports an interrupted wait as
// such, and returns any other error unchanged.
func loadError(ctx context.Context, err error) error {
	if ctx.Err() != nil && retry.IsTransient(err) && !is[*mirror.LeftError](err) {
		return fmt.Errorf("%w while waiting: %v", errInterrupted, err) // the cause no longer decides the exit code
	}
	if is[run.DataError](err) && codeOf(err) == codeData {
		return dataError(ctx, err)
	}
	return err
}

// fail prints an error and returns its exit code. On a terminal it starts with "error:". Elsewhere, errors in a job file start
// with file and line, for editors, and all others with the program's name.
func (m *Main) fail(err error) int {
	prefix := "dlnode: "
	if m.stderr.interactive() {
		prefix = "error: "
	} else if is[*job.Error](err) {
		prefix = ""
	}
	text := urls.HideSecrets(err.Error())
	switch {
	case errors.Is(err, runner.ErrLeft):
	case m.client != nil: // the text becomes an exception
		m.stderr.messagef("%s\n", cmp.Or(m.client.reword(text), text))
	default:
		m.stderr.messagef("%s%s\n", prefix, text)
	}
	if files.IsRefusal(err) { // a restart would find the same file
		return cmp.Or(codeOf(err), codeData)
	}
	return cmp.Or(codeOf(err), codeFailed)
}

package train

import (
	"errors"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/run"
)

// A ConfigError reports an invalid [Config], or a job whose model doesn't fit its data.
type ConfigError struct {
	Err error // the cause
}

// Error returns the message of Err.
func (e *ConfigError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *ConfigError) Unwrap() error { return e.Err }

// A FatalError ends the run on every node, because a step has no finite result, the replicas differ, or a new period of
// a log is faulty. Resuming would fail in the same way. [Fit] returns it too.
type FatalError struct {
	Err error // the cause
}

// Error returns the message of Err.
func (e *FatalError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *FatalError) Unwrap() error { return e.Err }

// An ExpelledError reports that this node was expelled for computing incorrect results. The other nodes continue without it.
type ExpelledError struct {
	Node     string // name of the node
	Evidence string // how the fault was detected
	Final    bool   // the node may not rejoin
}

// Error describes the fault.
func (e *ExpelledError) Error() string { return (*replica.ExpelledError)(e).Error() }

// A StrangerError reports that this node tried to join a cluster with a different job, dataset or program.
type StrangerError struct {
	Node, Addr  string   // name and gRPC address of a node of that cluster
	Differences []string // between the two runs
	Numerics    int      // numerics version of the other run; 0 if unknown
	Fork        bool     // the other run is a fork, and this one has not started and differs in nothing else
}

// Error lists the differences.
func (e *StrangerError) Error() string { return (*replica.IncompatibleError)(e).Error() }

// A NameTakenError reports that a live node already has this node's name.
type NameTakenError struct {
	Name string // the name of both nodes
	Addr string // gRPC address of the other node
}

// Error names the other node.
func (e *NameTakenError) Error() string { return (*agent.NameTakenError)(e).Error() }

// An OtherTrajectoryError reports that the checkpoint directory holds a different run. Once a run has started, only the job's epochs
// and early_stopping.patience can change.
type OtherTrajectoryError struct {
	Dir         string   // the checkpoint directory
	Differences []string // between the two runs
	Reason      string   // why the run can't be resumed although only its stopping condition differs; "" if more differs
}

// Error lists the differences and the remedies.
func (e *OtherTrajectoryError) Error() string { return (*replica.OtherRunError)(e).Error() }

// publicError returns an error with the same message and causes as err, in which errors.As finds the types of this package.
func publicError(err error) error {
	err = expose(err, func(e *run.ConfigError) error { return (*ConfigError)(e) })
	err = expose(err, func(e *step.FatalError) error { return (*FatalError)(e) })
	err = expose(err, func(e *replica.ExpelledError) error { return (*ExpelledError)(e) })
	err = expose(err, func(e *replica.IncompatibleError) error { return (*StrangerError)(e) })
	err = expose(err, func(e *agent.NameTakenError) error { return (*NameTakenError)(e) })
	return expose(err, func(e *replica.OtherRunError) error { return (*OtherTrajectoryError)(e) })
}

// expose converts err if it is an E. If it wraps an E, the converted error becomes another of its causes.
func expose[E error](err error, public func(E) error) error {
	if e, ok := err.(E); ok {
		return public(e)
	}
	if e, ok := errors.AsType[E](err); ok {
		return &exposedError{err, public(e)}
	}
	return err
}

type exposedError struct{ err, public error }

func (e *exposedError) Error() string   { return e.err.Error() }
func (e *exposedError) Unwrap() []error { return []error{e.public, e.err} }

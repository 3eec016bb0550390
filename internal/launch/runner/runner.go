// Package runner runs the node of a command, from plain options to a result. It adds to package train what a process needs around the
// training: its name and run directory, credentials, the live page, health checks, uploads, and the files of the run as a whole.
//
//	Request ─► Run ─► Result         dlnode train and dlnode run; nodes that share their directory call Enter first
//	Guest ─► RunGuest ─► Result      a node that has only an invitation, such as that of a host
//	JoinOptions ─► Join              dlnode join: one guest after another, for the runs at an address
//
// It prints only through a [Reporter] and the Loader. An error in the options is a *run.ConfigError.
package runner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/remote"
	"github.com/dlnode/dlnode/internal/launch/slurm"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// A Request says what a node trains, and how.
type Request struct {
	Options
	Job     *job.Job
	JobFile string      // "" for a joined node
	Draft   *draft.File // the job file of dlnode train; may be nil
	Group   *Group      // from Options.Enter; nil if the node has its own directory
}

// Options describe a node, whichever job it trains. Their names are those of the flags of dlnode run, whose help has
// the details.
type Options struct {
	agent.Settings
	Mode Mode
	Fork string

	Name        string
	Named       bool   // the user chose Name, so no number is appended
	Dir         string // "" is runs/JOB/NAME
	Checkpoints remote.Place
	Data        DataSource
	Loader      run.Loader // its Notify also receives remarks that are not logged

	Network
	Access      access.Credentials
	Health      string      // the address of health checks
	Page        access.Page // an empty address, or "off", disables the page
	TensorBoard bool
	Background  bool // the node goes on standby while the computer is busy
	AwaitsDisk  bool // the node retries its last checkpoint after any error of the disk, not only if that is full

	// UntilGivenUp returns the context of a wait for the disk, which a signal also ends. It may be nil.
	UntilGivenUp func() context.Context

	Shared *bool // nil if Slurm decides
	Slurm  slurm.Task

	Version  string // of the program
	NoCurves bool   // the learning curves are not drawn
	Faults   agent.Faults
}

// DefaultExpectFor is how long a node waits for the Expect nodes by default.
const DefaultExpectFor = 10 * time.Second

// Network says how a node and the others find each other.
type Network struct {
	Listen                   bool
	Bind, GRPC               string
	Advertise, AdvertiseGRPC string
	Label                    string
	Join                     []string
	EmptyJoin                bool // --join was given without an address

	bindsNetwork bool // Bind was an interface or a subnet, so all hosts may use the same flag value
}

// Mode says who has started a node.
type Mode int

// The modes.
const (
	Operated   Mode = iota // one node of a cluster, started by an operator, with its own default directory
	Solo                   // the run of a person, who is shown estimates and how to add machines
	Supervised             // started by another dlnode process, which writes the files of the run as a whole
)

// A DataSource says where a node reads its data. It doesn't change the result.
type DataSource struct {
	From       string // "" for the job's own data, Peers, or the directory or URL of a packed dataset
	CacheBytes int64  // limit for remote data; 0 is 16 GiB from peers, and unlimited from a URL
}

// Peers is the DataSource.From of a node that gets its data from other nodes.
const Peers = "peers"

// Env returns env, adapted to this source and to the node's run directory.
func (s DataSource) Env(env dataset.Env, dir string) dataset.Env {
	env.KeepBytes = s.CacheBytes
	if s.From != Peers {
		env.Packed = s.From
	}
	return startup.DataEnv(env, dir, s.From == Peers)
}

// A Reporter shows what a node does. It serves one run.
type Reporter interface {
	// Log returns the log, which stays usable after Close.
	Log() *slog.Logger
	// Interactive reports whether a person reads the log as plain messages.
	Interactive() bool
	// Line shows a report of the node.
	Line(train.Line)
	// Close ends the progress, and returns the first error of writing. It may be called again.
	Close() error
	// Result shows how the node has ended, unless it has failed. It is called after Close.
	Result(Result)
}

// A Result says how a node has ended. Of the memory of training, it holds only the weights in Saved.
type Result struct {
	train.Result
	Job              *job.Job
	Name             string // of the node
	Dir, Checkpoints string // of the run
	Took             time.Duration

	Built bool          // the data was opened, and the model fits it
	Data  *dataset.Info // describes the training set; nil unless the node has read the data itself
	Saved *run.Saved    // set for a Solo or joined node that has started or resumed the run

	Unsaved *Unsaved // set with the error of a disk, if Guest.Unjournaled is set

	Started bool // a Solo node has started or resumed the run, or its client has handed it to other machines
	Stopped bool // the whole run was stopped, even if this node has failed meanwhile

	page    *livePage       // may be nil
	scoring *agent.Scoring  // nil unless the run is finished
	early   *earlyScores    // nil unless scoring began before the node ended
	threads scoreThreads    // zero unless a node on this machine has trained
	card    *scorecard.Card // set by helpLeader, in case the node becomes the leader
}

// Close stops the services that keep running after training while the scores are computed: the live page, and the
// server for the other nodes.
func (r Result) Close(ctx context.Context) {
	r.early.stop()
	if r.scoring != nil {
		r.scoring.Close(ctx)
	}
	r.page.close()
}

// ErrLeft is the error of a node whose context ended before the run was finished.
var ErrLeft = errors.New("left before the end of the run")

// Run trains as one node. It closes the reporter. The caller closes the result, also after an error.
func Run(ctx context.Context, request Request, r Reporter) (Result, error) {
	return newNode(request, r).run(ctx)
}

// Kernels returns the name of the kernels in use, and why they are not the fastest if they aren't.
func Kernels() string {
	using, all := kernel.Name(), kernel.Variants()
	switch {
	case kernel.Lacks() != "":
		return fmt.Sprintf("%s: %s, which makes training about 50 times slower (the results are the same)", using, kernel.Lacks())
	case using != all[0]:
		return fmt.Sprintf("%s, set by DLNODE_CPU (this processor also supports %s)", using, strings.Join(slices.DeleteFunc(all, func(name string) bool { return name == using }), ", "))
	}
	return using + ", the fastest for this processor"
}

package agent

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/engine/fault"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/devices"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/internal/testutil/brake"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// Settings are the choices of a user that reach a node unchanged. Flags are bound to these fields, and train.Config and
// host.Settings are converted to them. No setting affects the trained model, so the nodes of a run may differ in all.
// The zero value has the defaults, which train.Config documents.
type Settings struct {
	Threads     int    // the number of compute threads
	ReserveProc bool   // GOMAXPROCS is raised above Threads, so that the network is polled while all threads compute
	Zone        string // the rack or region; nodes of one zone are neighbors in the all-reduce

	Device      devices.Choice // with several cards, each gets a node: see siblings
	DeviceShare devices.Share  // of a process that shares its machine

	AllReduce allreduce.Algorithm // the schedule that this node asks for: see allreduce.GroupConfig.Preferred
	Transport rpc.Transport       // the fastest that is allowed to the nodes of this machine

	MinNodes     int           // training pauses while there are fewer nodes
	Expect       int           // the number of nodes that the first step waits for
	ExpectFor    time.Duration // how long the first step waits for them
	WaitForState time.Duration // how long to wait for an absent node that has a later state than all others
	NoStandby    bool          // stragglers keep training
	Stay         bool          // the node stays up after the end of the run
	NoScores     bool          // the final model is neither assessed nor scored
}

// Hooks are the functions through which a node informs and consults its caller. All are optional.
type Hooks struct {
	// Accepted is called when the checkpoint directory is known to hold no other run than that of the task.
	Accepted func(context.Context, *step.Task)
	// Rebuild reads the data again for an adopted run, and returns the next Config.Task and Config.FromPeers. With an
	// initial state, it must return a task. Without Rebuild, a node can adopt only an initial state.
	Rebuild func(context.Context, *Adopted) (*step.Task, *FromPeers, error)
	// Decoded is the directory of decoded data, whose unused entries give way to checkpoints. It may be empty.
	Decoded string
	// Sweeps reports whether the unfinished checkpoints that the node finds at its start are those of dead processes.
	// If it is nil, file locks decide that.
	Sweeps func() bool
	// Busy reports whether other programs need this node's CPUs: see replica.Node.Busy. It must not block.
	Busy func() bool
	// Met is called periodically, on its own goroutine, once there are other nodes.
	Met func(Peers)
	// Scoring makes the node take part in scoring the final model. It is called once, when the run is finished.
	Scoring func(*Scoring)
	// Hashing is called at most once, after Scoring, if the node has nothing left to do but to compute the SHA-256 of
	// its final model. That takes only one core, so the caller can start on the scores. It must not block.
	Hashing func(t *step.Task, final *checkpoint.Snapshot)
	// Unjournaled receives the end of the journal that the disk has rejected, or nothing, when the node has ended.
	Unjournaled func(text []byte)

	Line   func(report.Line)     // called on a goroutine of its own
	Epoch  func(step.EpochState) // likewise; see epochWatcher
	Status func(*report.Status)  // called by the loop
}

// Faults are the faults that tests and benchmarks inject into a node.
type Faults struct {
	Flip  *fault.Flip // a bit to flip; may be nil
	Even  bool        // slow nodes get as many microbatches as fast ones; must be the same on all nodes
	Brake brake.File  // slows down the last steps
}

// Config is all that a node needs to run. Fields without a comment are as in train.Config.
type Config struct {
	Settings
	Hooks
	Faults

	Task      *step.Task // nil if FromPeers is set
	FromPeers *FromPeers
	Joined    *Joined // set if the node was started from an invitation; it then has FromPeers

	Gossip              cluster.Config // if Incarnation is 0, Run chooses a random one
	BaseName            string         // if not empty, a node whose name is taken restarts as BaseName-2, ...
	GRPC, AdvertiseGRPC string
	TLS                 *tls.Config
	Earlier             Peers // the last value that the previous process of this node passed to Met

	Dir, Checkpoints string
	Locked           bool // the caller has locked Dir
	Mirror           *mirror.Mirror

	Interrupted [][32]byte // as in adoption.Meeting
	Supervised  bool       // another dlnode process starts this node together with the others

	WithoutGradient bool
	AllLosses       bool
	HTTP            string
	Health          *Health
	Past            *Past // exchanges the history of the run with other nodes; nil means a new Past
	Log             *slog.Logger

	fork       *Adopted    // set if this node has adopted an initial state
	port       *chosenPort // shared by the restarts of a node
	cards      *cards      // likewise
	firstNode  *Config     // of the process; nil unless this node is a sibling
	wasFounder bool        // Gossip.Join has only the peers of an earlier incarnation, which was a founder

	// Only the tests of this package set these fields.
	fs             checkpoint.FS // nil is the operating system's
	brake          brake.Wait    // replaces Brake
	quickHashBytes int64         // 0 is the constant
	outageLimit    time.Duration // likewise
	adoptedRunWait time.Duration // likewise
	patience       time.Duration // the least time for which a call or a group waits for a silent node

	journalWriter func(file io.Writer) io.Writer // see journal.OpenThrough
}

func (cfg Config) job() *job.Job {
	if cfg.Task != nil {
		return cfg.Task.Job
	}
	return cfg.FromPeers.Job
}

// withDefaults validates a Config and fills in the defaults.
func (cfg Config) withDefaults() (Config, error) {
	cfg.Threads = cmp.Or(cfg.Threads, cores.Threads())
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	cfg.quickHashBytes = cmp.Or(cfg.quickHashBytes, quickHashBytes)
	cfg.outageLimit = cmp.Or(cfg.outageLimit, outageLimit)
	cfg.adoptedRunWait = cmp.Or(cfg.adoptedRunWait, adoptedRunWait)
	cfg.Past = cmp.Or(cfg.Past, NewPast())
	cfg.Health = cmp.Or(cfg.Health, NewHealth())
	cfg.Gossip.Incarnation = cmp.Or(cfg.Gossip.Incarnation, cluster.NewIncarnation())
	cfg.Gossip.Wait = true
	cfg.Gossip.Log = cfg.Log
	cfg.HTTP = cfg.pageOutside()
	if n := len(cfg.Gossip.Name); n == 0 || n > 64 || strings.ContainsAny(cfg.Gossip.Name, "#/ ") {
		return cfg, &run.ConfigError{Err: fmt.Errorf("node name %q: must have 1 to 64 characters, and no '#', '/' or spaces", cfg.Gossip.Name)}
	}
	if a := cluster.Bracket(cfg.GRPC); a != "" {
		cfg.GRPC = a
		if _, _, err := net.SplitHostPort(a); err != nil {
			return cfg, &run.ConfigError{Err: fmt.Errorf("invalid gRPC address %q: expected host:port", a)}
		}
	}
	if a := cfg.AdvertiseGRPC; a != "" {
		if host, port, err := net.SplitHostPort(a); err != nil || host == "" || port == "" {
			return cfg, &run.ConfigError{Err: fmt.Errorf("invalid advertised gRPC address %q: expected host:port", a)}
		}
	}
	if _, err := allreduce.ParseAlgorithm(cfg.AllReduce.String()); err != nil {
		return cfg, run.Invalid("AllReduce: %w", err)
	}
	if (cfg.Task == nil) == (cfg.FromPeers == nil) {
		return cfg, &run.ConfigError{Err: errors.New("set exactly one of Job, Task and FromPeers")}
	}
	if cfg.Task != nil && cfg.Task.LacksWeights() {
		return cfg, &run.ConfigError{Err: step.ErrNoWeights}
	}
	if err := cfg.Gossip.Validate(); err != nil {
		return cfg, &run.ConfigError{Err: err}
	}
	if cfg.Brake != "" {
		var err error
		if cfg.brake, err = cfg.Brake.For(cfg.Dir); err != nil {
			return cfg, err
		}
	}
	return cfg.withTLS()
}

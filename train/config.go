package train

import (
	"context"
	"crypto/tls"
	"log/slog"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/devices"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

// Config configures one node of a run. Job and Dir are enough to train on one machine. Only the job, its data and its initial state
// affect the trained model; nodes may differ in all other settings.
type Config struct {
	// Job is what to train. [Run] opens its dataset, loads its pretrained weights, and doesn't modify it. An existing run keeps the
	// numerics version with which it started, and a node that joins a cluster adopts that of the cluster.
	Job *job.Job
	// Data configures how the dataset of Job is opened. The zero value uses the default cache directory.
	Data dataset.Env
	// DataFromPeers reads the dataset of Job from the other nodes, and caches up to Data.KeepBytes of it (by default 16 GiB) in Dir.
	DataFromPeers bool
	// Fork is the path of a checkpoint or a run directory, from whose weights and optimizer state a new run of Job starts. It is not
	// needed to resume that run.
	Fork string

	// Task replaces Job for a program that provides its own datasets: see [NewTask].
	Task *Task
	// FromPeers replaces Job for a program that builds its own task from the dataset of other nodes.
	FromPeers *FromPeers

	// Dir is the run directory of this node, which holds its journal. Run creates and locks it.
	Dir string
	// Checkpoints is the checkpoint directory, which nodes may share. Training resumes from its latest checkpoint. The default is the
	// job's checkpoint.dir ("checkpoints"), relative to Dir.
	Checkpoints string
	// Mirror, if not nil, uploads checkpoints to remote storage, and downloads newer ones from there. The caller must close it after
	// Run, which does not wait for the last upload.
	Mirror *mirror.Mirror

	// Device is where a job with a traced step trains: "cpu" (the default), "cuda:N" for one NVIDIA GPU, "cuda" for
	// all, or "auto" for all or else the CPU. Each further GPU gets a node of its own within the same call of Run.
	// GPUs need Linux, and the program dlnode-card beside this one or on the PATH.
	Device string
	// Threads is the number of compute threads; 0 means one for each physical core, and up to four with a GPU.
	Threads int
	// ReserveProc raises GOMAXPROCS to Threads+1 during training, as "dlnode run" does. Without a spare slot, Go's scheduler polls the
	// network only every 10 ms while all threads compute, which slows a cluster down. GOMAXPROCS applies to the whole process, so use
	// this in at most one Run at a time.
	ReserveProc bool

	// Gossip holds the node's name, its address, the nodes to join and the cluster's secret. By default the node listens on a free
	// loopback port, and is named after the host, with a number if that name is taken. Run sets Reached, Exited and Nodes.
	// A node on loopback that has no secret takes its user's local secret, which keeps other users out.
	Gossip cluster.Config
	// GRPC is the listen address of the gRPC server; "" means a free port on the host of Gossip.Bind.
	GRPC string
	// AdvertiseGRPC is the host:port at which other nodes reach that server; "" means the listen address.
	AdvertiseGRPC string
	// Zone is the node's rack or region. Nodes in one zone are neighbours in the all-reduce.
	Zone string
	// AllReduce is the schedule that this node asks for; by default the cluster chooses the fastest. The nodes use the
	// schedule that any of them names, or allreduce.Ring if they name different ones or one that the cluster cannot use.
	AllReduce allreduce.Algorithm
	// TLS secures the calls between nodes. It is used for both client and server, and must require mutual authentication. If it is nil,
	// certificates are derived from Gossip.Secret, if that is set. Processes of the same user on one machine don't use TLS.
	TLS *tls.Config

	// MinNodes pauses training while there are fewer nodes; 0 means the job's min_nodes.
	MinNodes int
	// Expect is the number of nodes to wait for before the first step of the run.
	Expect int
	// ExpectFor is how long to wait for Expect nodes, and for an answer from Gossip.Join, before training starts without them. 0 means
	// 10 s, except that the first step of a run then waits indefinitely for Gossip.Join, since the addresses may be incorrect.
	ExpectFor time.Duration
	// WaitForState is how long to wait for a node that is known to have a later state than all available nodes, before
	// the steps are recomputed. 0 means 10 minutes, and a negative value no wait.
	WaitForState time.Duration
	// NoStandby makes all nodes train. By default, stragglers go on standby: they leave the all-reduce, keep a recent state, and take
	// over when needed. A node with NoStandby never goes on standby, and never puts another node on standby.
	NoStandby bool
	// Stay keeps the node up after the run is finished, until the context of Run is canceled. It then serves the final state to late
	// nodes, and answers status requests.
	Stay bool

	// Observers follow the run.
	Observers []Observer
	// Line is shorthand for an observer with only [Observer.Line]. It is called before Observers, and so are Epoch and Status.
	Line func(Line)
	// Epoch is shorthand for [Observer.Epoch]. It receives gradients unless WithoutGradient is set.
	//
	// It is called asynchronously while training continues, so canceling the context from it does not stop training at that epoch.
	// After a resume or a late join, it is first called for the earlier epochs, including those that a previous Run reported. Only
	// their losses and metrics are available: [EpochState.Predictor] and [EpochState.Tensors] can return nil.
	Epoch func(EpochState)
	// WithoutGradient says that Epoch needs no gradients, which saves memory.
	WithoutGradient bool
	// Status is shorthand for [Observer.Status].
	Status func(*Status)
	// Log receives the node's log; nil disables logging. See also [Observer.Warning].
	Log *slog.Logger
	// Health, if not nil, receives the node's liveness and readiness.
	Health *Health
	// HTTP is the URL of the node's live page, such as http://127.0.0.1:7001. The node only reports it, and doesn't serve the page. A
	// wildcard host is replaced by the host of the gRPC server.
	HTTP string
	// AllLosses makes the journal hold the loss of every step of the run. The losses of steps that this node missed, because it joined
	// late or was offline, are copied from the journals of other nodes.
	AllLosses bool

	//lint:ignore U1000 package bridge calls the promoted methods
	hidden[startup.Private] // settings that only dlnode's own packages use; callers can ignore this field
}

// node converts all fields except those for observers to the form that package startup takes.
func (c Config) node(known *tasks) startup.Config {
	node := startup.Config{
		Config: agent.Config{
			Settings: agent.Settings{
				Device:       devices.Choice(c.Device),
				Threads:      c.Threads,
				ReserveProc:  c.ReserveProc,
				Zone:         c.Zone,
				AllReduce:    c.AllReduce,
				MinNodes:     c.MinNodes,
				Expect:       c.Expect,
				ExpectFor:    c.ExpectFor,
				WaitForState: c.WaitForState,
				NoStandby:    c.NoStandby,
				Stay:         c.Stay,
			},
			Task:          known.engine(c.Task),
			Gossip:        c.Gossip,
			GRPC:          c.GRPC,
			AdvertiseGRPC: c.AdvertiseGRPC,
			TLS:           c.TLS,
			Dir:           c.Dir,
			Checkpoints:   c.Checkpoints,
			Mirror:        c.Mirror,
			HTTP:          c.HTTP,
			Log:           c.Log,
		},
		Loader:        run.Loader{Env: c.Data},
		Job:           c.Job,
		Fork:          c.Fork,
		InProgram:     true,
		DataFromPeers: c.DataFromPeers,
	}
	if c.Health != nil {
		node.Health = c.Health.get()
	}
	if p := c.FromPeers; p != nil {
		open := func(ctx context.Context, others dataset.Source) (*step.Task, error) {
			t, err := p.Open(ctx, others)
			if err == nil {
				err = t.check()
			}
			return known.engine(t), err
		}
		node.FromPeers = &agent.FromPeers{Job: p.Job, Kept: p.Kept, Open: open, Forget: p.Forget, OwnData: p.OwnData}
	}
	return node
}

// FromPeers builds the task of a node that has the job but not the dataset. The node first finds a node with the same job. Most
// programs set [Config.DataFromPeers] instead.
type FromPeers struct {
	// Job is compared with the jobs of the other nodes.
	Job *job.Job
	// Kept says that an earlier process has cached everything that Open needs, so no other node has to be found first.
	Kept bool
	// Open builds the task; others reads the dataset from other nodes, as [dataset.Env.Peers]. It must return when ctx is canceled.
	Open func(ctx context.Context, others dataset.Source) (*Task, error)
	// Forget deletes what Open has cached, if that turns out to be a different dataset. It is nil if Open caches nothing.
	Forget func() error
	// OwnData says that Open reads a local dataset, and only the initial state comes from other nodes.
	OwnData bool
}

package web

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/panics"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// Node is the Source of a training node. It combines the node's current status, the history in its journal, and the status of the other
// nodes. It reports no run until it has received a Status.
type Node struct {
	cfg     NodeConfig
	journal *historyReader
	peers   *peers
	status  atomic.Pointer[train.Status]
	heardAt atomic.Pointer[time.Time] // of the last call of Report
	past    atomic.Pointer[past]
	joined  notify.Signal // there may be a node to backfill from
	read    notify.Signal // the page was read while the node is on standby

	ending atomic.Pointer[Ending]      // nil until End is called
	about  atomic.Pointer[observe.Run] // what doesn't change: see Describe
	readAt atomic.Pointer[time.Time]   // of the last call of Read
}

// NodeConfig configures the data sources of a Node.
type NodeConfig struct {
	Dir     string                                                                                                 // run directory of the node
	Open    func() (History, error)                                                                                // opens this node's journal; the error wraps fs.ErrNotExist while there is none
	Status  func(ctx context.Context, addr string) (*train.Status, error)                                          // requests the status of the node with this gRPC address
	Ask     func(ctx context.Context, name string, from int64, use func(node string, answer []byte) (enough bool)) // requests a payload from other nodes
	Samples Samples                                                                                                // optional
	Log     *slog.Logger
}

// Samples holds the example predictions of each epoch. *samples.Recorder implements it.
type Samples interface {
	AddTo(*observe.Run)  // adds them to a run
	Inherit(observe.Run) // merges those of another node
}

// NewNode returns the Source of a node.
func NewNode(cfg NodeConfig) *Node {
	n := &Node{cfg: cfg, journal: newHistoryReader(cfg.Open, cfg.Log), peers: newPeers(cfg.Status), joined: notify.NewSignal(), read: notify.NewSignal()}
	p, err := files.ReadOptionalJSON[*past](rundir.Dir(cfg.Dir).Past())
	if err != nil {
		cfg.Log.Warn("the live page is missing the start of the run", "error", err)
	}
	n.past.Store(p)
	return n
}

// Describe sets the constant fields of the run: Job, Layers, Settings, Given, Tokens and Legend.
func (n *Node) Describe(about observe.Run) { n.about.Store(&about) }

// Report receives the latest Status of this node, and never blocks. Use it as train.Observer.Status.
func (n *Node) Report(s *train.Status) {
	n.heardAt.Store(new(time.Now()))
	if last := n.status.Swap(s); last == nil || !sameNodes(last, s) {
		n.peers.changed(s)
		n.joined.Send()
	}
}

// Status returns the latest Status with the age of its progress, or nil if there is none yet. The caller must not
// modify it.
func (n *Node) Status() *train.Status {
	s := n.status.Load()
	if s == nil || s.State == "finished" || s.State == "stopped" {
		return s
	}
	aged := *s
	aged.Progress = s.Progress.Aged(time.Since(*n.heardAt.Load()) + s.Progress.AgeDuration())
	return &aged
}

// Run polls the other nodes until ctx is canceled: each once when it appears, and repeatedly only while the page is open.
func (n *Node) Run(ctx context.Context) {
	var work sync.WaitGroup
	for _, f := range []func(context.Context){n.peers.run, n.journal.follow, n.backfill} {
		work.Go(func() {
			defer panics.Log(n.cfg.Log, "the live page")
			f(ctx)
		})
	}
	work.Wait()
}

// Knows implements Source.
func (n *Node) Knows(page string) bool { return n.peers.knows(page) }

// Watched reports whether the page is open in a browser.
func (n *Node) Watched() bool {
	at := n.readAt.Load()
	return at != nil && time.Since(*at) < 10*interval
}

// Read implements Source.
func (n *Node) Read(ctx context.Context) observe.Update {
	n.readAt.Store(new(time.Now()))
	s := n.Status()
	if s == nil {
		return observe.Update{}
	}
	n.peers.refresh()
	if s.State == "standby" {
		n.read.Send()
	}
	r := n.past.Load().with(n.journal.now(ctx))
	about := cmp.Or(n.about.Load(), &observe.Run{})
	r.Job, r.Layers, r.Settings, r.Given, r.Tokens = about.Job, about.Layers, about.Settings, about.Given, about.Tokens
	r.Legend = about.Legend
	describe(&r, s)
	if s.State == "standby" { // its own state is old
		r.Progress = withPosition(r.Progress, n.peers.newestProgress(s.Progress))
	}
	r.Error = ""
	if e := n.ending.Load(); e != nil {
		e.mark(&r, s)
	}
	markStale(&r, s.Progress.AgeDuration())
	n.addSamples(&r)
	if err := addScores(&r, n.cfg.Dir); err != nil {
		n.cfg.Log.Debug("the live page cannot show the scores", "error", err)
	}
	r.Nodes = n.peers.nodes(s)
	return observe.Update{Runs: []observe.Run{r.Shown()}, Pages: n.peers.pages(s)}
}

func (n *Node) addSamples(r *observe.Run) {
	if n.cfg.Samples != nil {
		n.cfg.Samples.AddTo(r)
	}
}

// describe updates r, which was read from the journal, with a status.
func describe(r *observe.Run, s *train.Status) {
	r.ID, r.Name, r.State, r.Waiting, r.Scalars, r.Classes = s.Trajectory, s.Job, s.State, s.Progress.Waiting, s.Scalars, s.ClassNames
	r.Progress, r.PositiveClass = progressOf(s, r.Progress), s.PositiveClass
	r.Speedup = (&observe.Speedup{})
	if s.Speedup != nil {
		r.Speedup.Summary, r.Speedup.Advice = s.Speedup.Summary(), s.Speedup.Advice()
	}
	if s.State == "standby" { // the page is about the run
		r.State, r.Waiting = "training", ""
		if s.Speedup != nil {
			r.Progress.World = s.Speedup.Training
		}
	}
	r.Epochs = allEpochs(r.Epochs, s)
	if p := s.Progress; p.Period > 0 {
		r.Periods = cmp.Or(r.Periods, &observe.Periods{Earlier: p.Period - p.Epoch}).With(s.Periods, s.Scalars)
	}
	result := *cmp.Or(r.Result, &observe.Result{})
	result.ModelSHA256, r.Result = cmp.Or(result.ModelSHA256, s.Model), nil
	if s.State == "finished" && result.ModelSHA256 != "" {
		r.Result = &result
	}
	for _, e := range s.History {
		hasSaved := r.Confused != nil && r.Result != nil && r.Confused.Epoch == r.Result.BestEpoch
		if e.Confusion != nil && !hasSaved {
			r.Confused = &observe.Confusion{Epoch: e.Epoch, Counts: e.Confusion}
		}
	}
}

// withPosition returns the progress p with the epoch, the step and the pace that another node has reported.
func withPosition(p *observe.Progress, other train.Progress) *observe.Progress {
	if other.World == 0 {
		return p
	}
	return &observe.Progress{
		Epoch: other.Epoch, Epochs: other.Epochs, Step: other.Step, Steps: other.Steps, At: p.At,
		Left: other.Left, Rate: other.Rate, World: other.World,
	}
}

// staleAfter is the age at which the page no longer shows a status as current.
const staleAfter = 15 * time.Second

// markStale shows the age of an old status in place of its state, its rate and its ETA, unless the run has ended.
func markStale(r *observe.Run, age time.Duration) {
	if age < staleAfter || r.State == "finished" || r.State == "stopped" || r.State == unreachable {
		return
	}
	r.State, r.Waiting = "waiting", "a node to answer; "+ageText(age)
	dropPace(r)
}

// dropPace removes what only a training node can know from the progress of a run.
func dropPace(r *observe.Run) {
	r.Progress = new(*r.Progress) // earlier updates may share it
	r.Progress.Rate, r.Progress.Left = 0, 0
	r.Progress.Doing, r.Progress.Part = "", 0 // the page would show these in place of the state
}

func ageText(age time.Duration) string {
	return fmt.Sprintf("the progress is as of %s ago", age.Round(time.Second))
}

// allEpochs adds the epochs that are missing from the journal. This node missed them, so their time is unknown.
func allEpochs(known []observe.Epoch, s *train.Status) (all []observe.Epoch) {
	of := map[int]observe.Epoch{}
	for _, e := range known {
		of[e.Number] = e
	}
	for _, e := range s.History {
		in := of[e.Epoch]
		if len(in.Values) != len(e.Train)+len(e.Validation) {
			in = observe.Epoch{Number: e.Epoch, Step: e.Step, At: in.At, LR: e.LR, Values: map[string]train.Number{}}
			for _, v := range journal.EpochValues(s.Scalars, e) {
				in.Values[v.Name] = v.Value
			}
		}
		all = append(all, in)
	}
	return all
}

// progressOf returns the progress of a run. past provides the elapsed time, if it is not nil.
func progressOf(s *train.Status, past *observe.Progress) *observe.Progress {
	p := s.Progress
	now := &observe.Progress{Epoch: p.Epoch, Epochs: p.Epochs, Step: p.Step, Steps: p.Steps, Rate: s.Rate, World: p.World, At: time.Since(s.Since).Seconds()}
	now.Left, now.Doing, now.Part = p.Left, p.Doing, p.Part
	if past != nil {
		now.At = past.At
	}
	return now
}

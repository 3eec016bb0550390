package dispatch

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/observe/samples"
	"github.com/dlnode/dlnode/internal/observe/web"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// A livePage serves the live page of a run on other machines. It reads the copies of their journals, and asks their
// nodes for their status through the client's connections.
type livePage struct {
	node    *web.Node
	url     string
	dir     rundir.Dir
	log     *slog.Logger
	running atomic.Pointer[[]contact] // the machines whose nodes answer
	close   func()
}

// openPage returns nil if the page is disabled, or if its port is taken.
func openPage(o runner.Options, log *slog.Logger) (*livePage, error) {
	if o.Page.Off() {
		return nil, nil
	}
	p := &livePage{dir: rundir.Dir(o.Dir), log: log}
	p.node = web.NewNode(web.NodeConfig{
		Dir: o.Dir, Open: func() (web.History, error) { return observe.Open(o.Dir) }, Status: p.statusAt, Log: log,
		Ask:     func(context.Context, string, int64, func(string, []byte) bool) {}, // the journals of all nodes are here
		Samples: &copiedSamples{files: samples.NewFiles(o.Dir), log: log},
	})
	server, err := o.Access.ServePage(o.Page, web.Config{Source: p.node, Log: log})
	if errors.As(err, new(*os.SyscallError)) {
		log.Warn("the live page cannot be served; training continues without it", "error", err)
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	p.url = server.URL(o.Page.Advertise)
	link, err := o.Access.Link(p.url)
	if err != nil {
		return nil, errors.Join(err, server.Close())
	}
	var polling sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	polling.Go(func() { p.node.Run(ctx) })
	p.close = func() {
		if err := server.Close(); err != nil {
			log.Debug("the live page was not shut down cleanly", "error", err)
		}
		cancel()
		polling.Wait()
	}
	log.Info("live page", "url", link)
	return p, nil
}

// update shows the status of the node that knows the run best. It costs nothing while no browser has the page open.
func (p *livePage) update(ctx context.Context, all []contact) {
	all = slices.DeleteFunc(all, func(m contact) bool {
		return m.Phase != host.Running || m.Silent || m.Ready == nil || m.Progress == nil
	})
	p.running.Store(&all)
	if len(all) == 0 || !p.node.Watched() {
		return
	}
	best := slices.MaxFunc(all, func(a, b contact) int { return compareKnowledge(*a.Progress, *b.Progress) })
	about, aboutErr := runner.ReadAbout(p.dir)
	p.node.Describe(about)
	s, err := p.statusAt(ctx, best.Ready.GRPC)
	if err == nil && s.GRPC != "" { // otherwise the node has just ended
		s.HTTP = p.url
		p.node.Report(s)
	}
	if err = errors.Join(err, aboutErr); err != nil {
		p.log.Debug("the live page is not up to date", "error", err)
	}
}

// statusAt returns the status of the node with a gRPC address.
func (p *livePage) statusAt(ctx context.Context, addr string) (*report.Status, error) {
	for _, m := range *p.running.Load() {
		if m.Ready.GRPC == addr {
			return nodeStatus(ctx, m.peer)
		}
	}
	return nil, fmt.Errorf("no connected machine has the address %s", addr)
}

// end shows how the run has ended.
func (p *livePage) end(r report.Result) {
	if p.node.Status() == nil {
		return
	}
	s := *p.node.Status()
	s.State, s.Model, s.History = "stopped", r.ModelSHA256, r.History
	s.Progress.Step, s.Progress.Epoch = r.Step, max(s.Progress.Epoch, len(r.History))
	s.Progress.Waiting, s.Progress.Activity, s.Progress.Left = "", report.Activity{}, 0
	if r.Finished {
		s.State = "finished"
	}
	p.node.Report(&s)
}

// fail shows an error that has ended the run. After any other error, the machines may still train.
func (p *livePage) fail(err error) {
	if errors.As(err, new(*train.FatalError)) {
		p.node.End(web.Ending{Err: err, EndsRun: true})
	}
}

// copiedSamples implements web.Samples with the files of all nodes.
type copiedSamples struct {
	files *samples.Files
	log   *slog.Logger
}

func (c *copiedSamples) AddTo(r *observe.Run) {
	found, err := c.files.Read()
	found.AddTo(r)
	if err != nil {
		c.log.Debug("the live page lacks example predictions", "error", err)
	}
}

func (*copiedSamples) Inherit(observe.Run) {} // the page asks no node for its past

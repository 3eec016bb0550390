package runner

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/observe/metrics"
	"github.com/dlnode/dlnode/internal/observe/samples"
	"github.com/dlnode/dlnode/internal/observe/web"
	"github.com/dlnode/dlnode/internal/sys/panics"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// livePage is the live page of a node.
type livePage struct {
	examples *samples.Recorder // example predictions after each epoch

	// The others are not set if only the examples are wanted, for the terminal.
	node    *web.Node
	server  *web.Server
	peers   access.Client
	log     *slog.Logger
	stop    context.CancelFunc
	running sync.WaitGroup // node.Run
}

// openPage serves the live page of a node, if --http is set. It adds the page to the node's observers; its predictions stop
// when ctx ends. The caller closes the page, which may be nil. Only an invalid flag is an error: a node trains without its page if
// the port is taken.
func (n *node) openPage(ctx context.Context) (*livePage, error) {
	cfg := &n.cfg
	if n.Page.Off() {
		chats := n.Job.Data.Kind() == "chats" && !n.NoScores
		if printsAnswers := chats && (n.out.Interactive() || n.Mode == Supervised); !printsAnswers && !n.guest.Examples {
			return nil, nil
		}
		p := &livePage{examples: samples.New(cfg.Dir, cfg.Log)}
		n.recordExamples(ctx, p)
		return p, nil
	}
	credentials, err := n.Access.OrLocal()
	if err != nil {
		return nil, err
	}
	peers, err := credentials.Client()
	if err != nil {
		return nil, err
	}
	dir := cfg.Dir // the page outlives the node, and must not keep its memory alive
	p := &livePage{peers: peers, examples: samples.New(cfg.Dir, cfg.Log), log: cfg.Log}
	p.node = web.NewNode(web.NodeConfig{
		Dir: dir, Open: func() (web.History, error) { return observe.Open(dir) }, Status: peers.NodeStatus, Ask: cfg.Past.Ask, Samples: p.examples, Log: cfg.Log,
	})
	p.server, err = credentials.ServePage(n.Page, web.Config{
		Source: p.node, Live: cfg.Health.Live, Ready: cfg.Health.Ready, Name: access.HostOf(cmp.Or(n.Page.Advertise, n.AdvertiseGRPC)), Log: cfg.Log,
		Metrics: metrics.NewHandler(metrics.Config{
			Status: func(context.Context) (*train.Status, error) { return p.node.Status(), nil },
			Live:   cfg.Health.Live, Ready: cfg.Health.Ready, Version: n.Version, Kernels: kernel.Name(), Log: cfg.Log,
		}),
	})
	if err != nil {
		peers.Close()
		if errors.As(err, new(*os.SyscallError)) {
			cfg.Log.Warn("the live page cannot be served; training continues without it", "error", err)
			err = nil
		}
		return nil, err
	}
	running, stop := context.WithCancel(context.Background())
	p.stop = stop
	p.running.Go(func() { p.node.Run(running) })
	cfg.HTTP = p.server.URL(n.Page.Advertise)
	n.observe(train.Observer{Status: p.node.Report})
	n.recordExamples(ctx, p)
	cfg.Past.Tell(web.PastName, p.node.Past)
	return p, nil
}

// endPage makes the live page show how the node has ended. err is the result of training.
func (n *node) endPage(err error) {
	p := n.page
	if p == nil || p.node == nil {
		return
	}
	if errors.Is(err, ErrLeft) {
		err = nil
	}
	isFatal := errors.As(err, new(*train.FatalError))
	// The nodes of a launch leave together. If one leaves alone, its page fails over to another.
	leavesWithAll := n.Mode == Supervised && err == nil
	if leavesWithAll && p.node.Watched() {
		err = p.readLaunch(filepath.Dir(n.Dir))
	}
	p.node.End(web.Ending{Err: err, EndsRun: isFatal || leavesWithAll || n.result.Stopped})
}

// readLaunch reads from the directory of a launch what a node on standby has missed. It adds the example predictions
// of the last epochs to the page, and returns the error with which the members have ended the run, if they have.
func (p *livePage) readLaunch(dir string) (failure error) {
	p.examples.Merge(samples.NewFiles(dir))
	hasFailed := func(m train.MemberStatus) bool { return m.Error != "" }
	if s := p.node.Status(); s == nil || !slices.ContainsFunc(s.Lost, hasFailed) {
		return nil
	}
	h, err := observe.Open(dir) // the status has only the end of the error
	if err != nil {
		p.log.Debug("the live page cannot tell why the run has ended", "error", err)
		return nil
	}
	if text := h.Failure(); text != "" {
		return errors.New(text)
	}
	return nil
}

// describe shows what is the same for the whole run.
func (p *livePage) describe(about observe.Run) {
	if p != nil && p.node != nil {
		p.node.Describe(about)
	}
}

// closeExamples saves the example predictions after the last epoch.
func (p *livePage) closeExamples() {
	if p != nil {
		p.examples.Close()
	}
}

// close sends the final update and stops the server.
func (p *livePage) close() {
	if p == nil || p.node == nil {
		return
	}
	defer panics.Log(p.log, "the live page")
	if err := p.server.Close(); err != nil {
		p.log.Debug("the live page was not shut down cleanly", "error", err)
	}
	p.stop()
	p.running.Wait()
	p.peers.Close()
}

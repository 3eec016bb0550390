package main

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"

	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/sys/panics"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/observe/samples"
	"github.com/dlnode/dlnode/observe/web"
	"github.com/dlnode/dlnode/train"
)

// livePage is the live page of a node.
type livePage struct {
	node     *web.Node
	server   *web.Server
	peers    peerClient
	examples *samples.Recorder // example predictions after each epoch
	log      *slog.Logger
	stop     context.CancelFunc
	done     chan struct{} // closed when node.Run has ended
}

// openPage serves the live page of a node, if --http is set. It adds the page to the observers in cfg; its predictions stop
// when ctx ends. The caller closes the page, which may be nil. Only an invalid flag is an error: a node trains without its page if
// the port is taken.
func (m *Main) openPage(ctx context.Context, f runFlags, past *agent.Past, cfg *train.Config) (*livePage, error) {
	if f.http.addr == "" {
		return nil, nil
	}
	access := accessFlags{f.secretFile, f.certs}
	peers, err := m.peerClient(access)
	if err != nil {
		return nil, err
	}
	if cfg.Health == nil {
		cfg.Health = train.NewHealth()
	}
	p := &livePage{peers: peers, examples: samples.New(cfg.Dir, cfg.Log), log: cfg.Log, done: make(chan struct{})}
	p.node = web.NewNode(web.NodeConfig{
		Dir: cfg.Dir, Open: func() (web.History, error) { return observe.Open(cfg.Dir) }, Status: peers.status, Ask: past.Ask, Samples: p.examples, Log: cfg.Log,
	})
	p.server, err = m.servePage(f.http, access, f.insecure, web.Config{
		Source: p.node, Live: cfg.Health.Live, Ready: cfg.Health.Ready, Name: hostOf(cmp.Or(f.http.advertise, f.advertiseGRPC)), Log: cfg.Log,
		Metrics: newMetrics(p.node, cfg),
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
	go func() {
		defer close(p.done)
		p.node.Run(running)
	}()
	cfg.HTTP = p.server.URL(f.http.advertise)
	cfg.Observers = append(cfg.Observers, train.Observer{Status: p.node.Report, Epoch: p.examples.Watch(ctx)})
	past.Tell(web.PastName, p.node.Past)
	return p, nil
}

// describe shows what is the same for the whole run.
func (p *livePage) describe(about observe.Run) {
	if p != nil {
		p.node.Describe(about)
	}
}

// close sends the final update and stops the server.
func (p *livePage) close() {
	if p == nil {
		return
	}
	defer panics.Log(p.log, "the live page")
	p.examples.Close()
	if err := p.server.Close(); err != nil {
		p.log.Debug("the live page was not shut down cleanly", "error", err)
	}
	p.stop()
	<-p.done
	p.peers.Close()
}

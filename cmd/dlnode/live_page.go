package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/sys/panics"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/observe/metrics"
	"github.com/dlnode/dlnode/observe/samples"
	"github.com/dlnode/dlnode/observe/web"
	"github.com/dlnode/dlnode/observe/web/page"
	"github.com/dlnode/dlnode/train"
)

// livePage is the live page of a node.
type livePage struct {
	examples *samples.Recorder // example predictions after each epoch

	// The others are not set if only the examples are wanted, for the terminal.
	node    *web.Node
	server  *web.Server
	peers   nodeClient
	log     *slog.Logger
	stop    context.CancelFunc
	running sync.WaitGroup // node.Run
}

// openPage serves the live page of a node, if --http is set. It adds the page to the node's observers; its predictions stop
// when ctx ends. The caller closes n.page, which may be nil. Only an invalid flag is an error: a node trains without its page if
// the port is taken.
func (n *node) openPage(ctx context.Context, past *agent.Past) error {
	cfg := &n.cfg
	if n.http.addr == "" || n.http.addr == "off" {
		if _, chats := n.job.Data.(*dataset.Chats); chats && (n.out.live || n.supervised) {
			n.page = &livePage{examples: samples.New(cfg.Dir, cfg.Log)}
			cfg.Observers = append(cfg.Observers, train.Observer{Task: n.page.examples.Begin(ctx), Epoch: n.page.examples.Watch(ctx)})
		}
		return nil
	}
	access := accessFlags{n.secretFile, n.certs}
	peers, err := n.nodeClient(access)
	if err != nil {
		return err
	}
	if cfg.Health == nil {
		cfg.Health = train.NewHealth()
	}
	dir := cfg.Dir // the page must not refer to the node: see keepPage
	p := &livePage{peers: peers, examples: samples.New(cfg.Dir, cfg.Log), log: cfg.Log}
	p.node = web.NewNode(web.NodeConfig{
		Dir: dir, Open: func() (web.History, error) { return observe.Open(dir) }, Status: peers.status, Ask: past.Ask, Samples: p.examples, Log: cfg.Log,
	})
	p.server, err = n.servePage(n.http, access, n.insecure, web.Config{
		Source: p.node, Live: cfg.Health.Live, Ready: cfg.Health.Ready, Name: hostOf(cmp.Or(n.http.advertise, n.advertiseGRPC)), Log: cfg.Log,
		Metrics: metrics.NewHandler(metrics.Config{
			Status: func(context.Context) (*train.Status, error) { return p.node.Status(), nil },
			Live:   cfg.Health.Live, Ready: cfg.Health.Ready, Version: release(), Kernels: kernel.Name(), Log: cfg.Log,
		}),
	})
	if err != nil {
		peers.Close()
		if is[*os.SyscallError](err) {
			cfg.Log.Warn("the live page cannot be served; training continues without it", "error", err)
			err = nil
		}
		return err
	}
	running, stop := context.WithCancel(context.Background())
	p.stop = stop
	p.running.Go(func() { p.node.Run(running) })
	cfg.HTTP = p.server.URL(n.http.advertise)
	cfg.Observers = append(cfg.Observers, train.Observer{Status: p.node.Report, Task: p.examples.Begin(ctx), Epoch: p.examples.Watch(ctx)})
	past.Tell(web.PastName, p.node.Past)
	n.page = p
	return nil
}

// describe shows what is the same for the whole run.
func (p *livePage) describe(about observe.Run) {
	if p != nil && p.node != nil {
		p.node.Describe(about)
	}
}

// keepPage makes the node's page outlast its training, so that it can show the scores. The caller must call closePage, which doesn't keep
// the memory of the node alive.
func (n *node) keepPage() (closePage func()) {
	var kept *livePage
	n.takePage = func(p *livePage) { kept = p }
	return func() { kept.close() }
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

// httpFlags say where a live page is served, and to whom.
type httpFlags struct{ addr, advertise string }

const advertiseHTTPUsage = "`host:port` at which other machines reach --http, if different"

func (f *httpFlags) add(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(&f.addr, "http", "", "`host:port` of a live page of the run, such as 127.0.0.1:7001, or off; other machines need the token that 'dlnode secret --http-token' prints")
	fl.StringVar(&f.advertise, "advertise-http", "", advertiseHTTPUsage)
}

// servePage serves the live page of a source. Other machines may read it with the secret's token.
func (m *Main) servePage(f httpFlags, access accessFlags, insecure bool, cfg web.Config) (*web.Server, error) {
	var err error
	if cfg.Secrets, err = m.secrets(access.secretFile); err != nil {
		return nil, err
	}
	certs, err := access.certs.config(nil) // the gRPC server logs changes
	if err != nil {
		return nil, err
	}
	if certs != nil {
		cfg.Certificate = certs.GetCertificate
	}
	cfg.Address, cfg.Page, cfg.Insecure, cfg.Name = f.addr, page.Document(), insecure, cmp.Or(cfg.Name, hostOf(f.advertise))
	s, err := web.Serve(cfg)
	if errors.Is(err, web.ErrNoSecret) {
		return nil, usage("--http: %s needs a secret, since %w: give --secret-file, or accept the risk with --insecure", f.addr, err)
	}
	if is[*os.SyscallError](err) { // such as a port that another process has taken
		return nil, fmt.Errorf("--http: %w", err)
	}
	if err != nil {
		return nil, usage("--http: %w", err)
	}
	return s, nil
}

// hostOf returns the host of host:port.
func hostOf(addr string) string {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	return host
}

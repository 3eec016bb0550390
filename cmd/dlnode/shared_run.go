package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/rendezvous"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// sharedRun is a node's part in a shared run directory. It is nil if the node has a directory of its own.
type sharedRun struct {
	*rendezvous.Member
	name    string
	lock    *rundir.Lock
	process *Main // prints even if the node does not lead
}

// share enters the shared run directory, and waits until the run is prepared or this node has to prepare it. From then
// on, cmd prints only while the node leads. usual is the default directory. The caller must call cmd.group.leave, also after an error.
func (cmd *runCommand) share(ctx context.Context, usual, jobFile string) error {
	dir, err := cmd.openShared(usual, jobFile)
	if err != nil {
		return err
	}
	if cmd.secretFile == "" && cmd.getenv("DLNODE_SECRET") == "" && !cmd.insecure {
		if cmd.secretFile, err = rendezvous.SecretFile(dir.Path); err != nil {
			return usage("%w (write a secret to a private file with 'dlnode secret', and give it to all nodes with --secret-file)", err)
		}
	}
	g := &sharedRun{process: cmd.Main}
	if g.lock, err = rundir.Share(dir.Path, "one of the nodes with --shared"); err != nil {
		return err
	}
	if g.Member, err = dir.Enter(ctx, g.warn); err != nil {
		return errors.Join(err, g.lock.Release())
	}
	if !cmd.named {
		cmd.name = fmt.Sprintf("%.50s-%d", cmd.name, g.Number)
	}
	g.name = cmd.name
	cmd.group, cmd.dir, cmd.Main = g, dir.Path, g.leaderOutput(cmd.events)
	cmd.label = cmp.Or(cmd.label, dir.Label)
	if cmd.bind == "" {
		cmd.bind = net.JoinHostPort(hostAddress(ctx), "0")
	}
	if !g.Leads() {
		g.process.notef("%s joins the run in %s; the oldest live node prepares it and prints its progress", g.name, dir.Path)
	}
	if !g.Await(ctx, rendezvous.Prepared) {
		return errInterrupted
	}
	if cmd.expect == 0 && cmd.slurm.Tasks > 1 { // those that don't enter have other jobs
		cmd.expect, cmd.expectFor = g.Gather(ctx, cmd.slurm.Tasks), cmp.Or(cmd.expectFor, loadingTime)
	}
	return nil
}

// loadingTime is how long the first step waits for tasks that are known to be loading the model.
const loadingTime = time.Minute

// hostAddress returns the address that this machine's name resolves to, which on a cluster lies in the network between the hosts. If
// that is unknown, it returns "" for all interfaces.
func hostAddress(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	host, _ := os.Hostname()
	addrs, _ := net.DefaultResolver.LookupIP(ctx, "ip", host)
	local, _ := net.InterfaceAddrs()
	for _, ip := range addrs {
		isIP := func(a net.Addr) bool { return strings.HasPrefix(a.String(), ip.String()+"/") }
		if ip.IsGlobalUnicast() && slices.ContainsFunc(local, isIP) {
			return ip.String()
		}
	}
	return ""
}

// leaderOutput returns the process with streams that take plain lines, and drop them unless the node leads. Events are never dropped.
func (g *sharedRun) leaderOutput(events bool) *Main {
	m := *g.process
	m.meter = &progressMeter{}
	m.stderr = m.newPrinter(leaderWriter{m.stderr, g})
	m.meter.out = m.stderr
	if !events {
		m.stdout = m.newPrinter(leaderWriter{m.stdout, g})
	}
	return &m
}

type leaderWriter struct {
	to    io.Writer
	group *sharedRun
}

func (w leaderWriter) Write(b []byte) (int, error) {
	if !w.group.Leads() {
		return len(b), nil
	}
	return w.to.Write(b)
}

// configure makes a node publish its address and find the others.
func (g *sharedRun) configure(n *node) {
	ownProblems := plainHandler{handle: func(r slog.Record) {
		text, kind := plainText(r)
		own := r.Level >= slog.LevelError || kind == report.EventUnreachable // the leader logs the rest too
		if own && !g.Leads() {
			g.process.notef("%s: %s", g.name, text)
		}
	}}
	n.cfg.Log = slog.New(slog.NewMultiHandler(n.cfg.Log.Handler(), ownProblems))
	n.cfg.Dir, n.cfg.Gossip.Discover = g.NodeDir(), g.Seeds
	bridge.Of(&n.cfg).Add(func(c *startup.Config) error {
		c.Locked, c.Sweeps = true, g.Leads
		return nil
	})
	warned := false
	n.cfg.Observers = append(n.cfg.Observers, train.Observer{Line: func(l train.Line) {
		if l.Ready != nil {
			g.warn(errors.Join(g.Publish(l.Ready.Gossip), g.Complete(rendezvous.Prepared)))
		} else if l.Progress != nil && !warned {
			warned = n.warnOfIdleNodes(max(n.expect, l.Progress.World))
		}
	}})
}

// warnOfIdleNodes warns if the job has no work for some of the nodes, and reports whether it has warned.
func (n *node) warnOfIdleNodes(nodes int) bool {
	units := n.job.Units()
	if nodes > units {
		n.out.log.Warn(fmt.Sprintf("a step of %s has work for only %s, so %d of the %d will idle; to use all, write a new job with --machines %[4]d",
			n.jobFile, ui.Plural(units, "node"), nodes-units, nodes))
	}
	return nodes > units
}

// leads reports whether the node writes the files of the run as a whole, such as its curves and scores.
func (g *sharedRun) leads() bool { return g == nil || g.Leads() }

// leave leaves the directory. err is the result of the command, which is nil if the run has ended.
func (g *sharedRun) leave(err error) {
	if g == nil {
		return
	}
	if err == nil {
		g.warn(g.Complete(rendezvous.Ended))
	} else if codeOf(err) > codeFailed { // the others are likely to fail in the same way, and need not do so in turn
		g.warn(g.Complete(rendezvous.Prepared))
	}
	g.warn(errors.Join(g.Close(), g.lock.Release()))
}

func (g *sharedRun) warn(err error) {
	if err != nil {
		g.process.notef("warning: shared run directory: %v", err)
	}
}

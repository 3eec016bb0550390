package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/rendezvous"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// A Group is a node's membership in a shared run directory. A nil Group means that the node has its own directory.
type Group struct {
	member *rendezvous.Member
	lock   *rundir.Lock
	note   func(text string) // prints even if the node does not lead
}

// Enter registers the node in a shared run directory, and waits until the run is prepared or this node has to prepare
// it. It sets the name, the directory and the addresses in o. usual is the default directory, and the job file need not
// exist yet. Call Enter only if [Options.Shares] is true, and leave the group even after an error.
func (o *Options) Enter(ctx context.Context, jobFile string, usual rundir.Dir, note func(text string)) (*Group, error) {
	dir, err := o.openShared(jobFile, usual)
	if err != nil {
		return nil, err
	}
	if o.Access, err = o.Access.OrShared(dir.Path); err != nil {
		return nil, run.Invalid("%w (write a secret to a private file with 'dlnode secret', "+
			"and give it to all nodes with --secret-file)", err)
	}
	g := &Group{note: note}
	if g.lock, err = rundir.Share(dir.Path, "one of the nodes with --shared"); err != nil {
		return nil, err
	}
	if g.member, err = dir.Enter(ctx, g.warn); err != nil {
		return nil, errors.Join(err, g.lock.Release())
	}
	if !o.Named {
		o.Name = fmt.Sprintf("%.50s-%d", o.Name, g.member.Number)
	}
	o.Dir, o.Label = dir.Path, cmp.Or(o.Label, dir.Label)
	if o.Bind == "" {
		o.Bind = net.JoinHostPort(hostAddress(ctx), "0")
	} else if o.bindsNetwork && o.Bind == o.bindHost() { // without a port; a host may have several nodes
		o.Bind = net.JoinHostPort(o.Bind, "0")
	}
	if !g.Leads() {
		note(fmt.Sprintf("%s joins the run in %s; the oldest live node prepares it and prints its progress", o.Name, dir.Path))
	}
	if !g.member.Await(ctx, rendezvous.Prepared) {
		return g, context.Canceled
	}
	if o.Expect == 0 && o.Slurm.Tasks > 1 { // those that don't enter have other jobs
		o.Expect, o.ExpectFor = g.member.Gather(ctx, o.Slurm.Tasks), cmp.Or(o.ExpectFor, loadingTime)
	}
	return g, nil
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

// joinGroup makes the node publish its address and find the others.
func (n *node) joinGroup() {
	g, name := n.Group, n.Name // the log outlasts the node, so it must not refer to it
	ownProblems := ui.Handler{Func: func(r slog.Record) {
		text, kind := ui.RecordText(r)
		own := r.Level >= slog.LevelError || kind == report.EventUnreachable // the leader logs the rest too
		if own && !g.Leads() {
			g.note(name + ": " + text)
		}
	}}
	n.cfg.Log = slog.New(slog.NewMultiHandler(n.log.Handler(), ownProblems))
	n.cfg.Dir, n.cfg.Gossip.Discover = g.member.NodeDir(), g.member.Seeds
	n.cfg.Locked, n.cfg.Sweeps = true, g.Leads
	warned := false
	n.observe(train.Observer{Line: func(l train.Line) {
		if l.Ready != nil {
			g.warn(errors.Join(g.member.Publish(l.Ready.Gossip), g.member.Complete(rendezvous.Prepared)))
		} else if l.Progress != nil && !warned {
			warned = n.warnOfIdleNodes(max(n.Expect, l.Progress.World))
		}
	}})
}

// Leads reports whether the node prints, and writes the files of the run as a whole, such as its curves and scores.
func (g *Group) Leads() bool { return g == nil || g.member.Leads() }

// Leave removes the node from the shared directory. err is the result of the command, and nil if the run has ended.
// permanent is true if a restart would fail in the same way.
func (g *Group) Leave(err error, permanent bool) {
	if g == nil {
		return
	}
	if err == nil {
		g.warn(g.member.Complete(rendezvous.Ended))
	} else if permanent { // the other nodes would probably fail in the same way, one after another
		g.warn(g.member.Complete(rendezvous.Prepared))
	}
	g.warn(errors.Join(g.member.Close(), g.lock.Release()))
}

func (g *Group) warn(err error) {
	if err != nil {
		g.note("warning: shared run directory: " + err.Error())
	}
}

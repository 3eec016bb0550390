package agent

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/node/devices"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train/report"
)

// A process with several cards has a node for each. The first is the one that the caller of Run has configured, and the
// others are its siblings. So no command, host, pod or task of Slurm needs to know how many cards its machine has.
//
// A sibling is an ordinary node for the cluster. It shares the task and the checkpoint directory of the first node, and
// lives no longer than that incarnation, whose data may come through its connections. The driver of each card has a
// process of its own, so a card cannot harm the other nodes.
type siblings struct {
	leave   context.CancelFunc
	running sync.WaitGroup
}

// portStride separates the fixed ports of siblings. It leaves room for those of health checks and of the live page.
const portStride = 10

// startSiblings starts them once, as soon as they cannot be mistaken for the nodes that --join has named.
func (a *agent) startSiblings(ctx context.Context) {
	if a.localNodes < 2 || a.siblings != nil || a.host.Node().Ended() {
		return
	}
	if v, _ := a.host.Node().View(); v == nil && !a.named.Load() && !a.cfg.wasFounder {
		return
	}
	a.siblings = new(siblings)
	ctx, a.siblings.leave = context.WithCancel(ctx)
	for i, card := range a.cfg.cards.all()[1:] {
		cfg := a.siblingConfig(card, (i+1)*portStride)
		a.siblings.running.Go(func() { a.runSibling(ctx, card, cfg) })
	}
}

// stopSiblings returns when they have left. They save the state if no other node has it.
func (a *agent) stopSiblings() {
	if a.siblings != nil {
		a.siblings.leave()
		a.siblings.running.Wait()
	}
}

func (a *agent) runSibling(ctx context.Context, card devices.Card, cfg Config) {
	for again := true; again; {
		_, err := Run(ctx, cfg)
		if err == nil || ctx.Err() != nil {
			return
		}
		var warning string
		warning, again = a.cfg.cards.fail(card, err)
		a.sayOfCards(slog.LevelWarn, warning)
	}
}

// siblingConfig returns the node of a card. Its fixed ports are greater than those of the first node by shift.
func (a *agent) siblingConfig(card devices.Card, shift int) Config {
	first, suffix := a.cfg, fmt.Sprint("cuda", card.Number)
	cfg := Config{
		Settings: first.Settings, Task: a.hostTask, Gossip: first.Gossip, TLS: first.TLS,
		Dir: string(rundir.Dir(first.Dir).Node(suffix)), Checkpoints: first.Checkpoints, Mirror: first.Mirror,
		Supervised: true, WithoutGradient: true, firstNode: &first,
	}
	cfg.Device, cfg.DeviceShare = devices.Only(card.Number), devices.Share{}
	cfg.Expect, cfg.ExpectFor = a.expectation()
	cfg.ReserveProc, cfg.Stay, cfg.NoScores = false, false, true
	cfg.Even, cfg.brake = first.Even, first.brake
	cfg.Sweeps = func() bool { return false }

	g := &cfg.Gossip
	g.Name, g.Incarnation = fmt.Sprintf("%.56s-%s", g.Name, suffix), 0
	g.Join, g.Discover = []string{a.gossip.Addr()}, nil
	g.Bind, g.Advertise = shiftAddresses(withGossipPort(g.Bind), g.Advertise, shift)
	cfg.GRPC, cfg.AdvertiseGRPC = shiftAddresses(cluster.Bracket(first.GRPC), first.AdvertiseGRPC, shift)

	name := g.Name
	cfg.Line = func(l report.Line) {
		if l.Event != nil {
			a.relay(name, *l.Event)
		}
	}
	return cfg
}

// relay reports the events of a sibling that the first node does not have itself.
func (a *agent) relay(sibling string, e report.Event) {
	switch text, warns := strings.CutPrefix(e.Text, "warning: "); e.EventKind() {
	case report.EventDevice:
		if !warns {
			a.sayOfCards(slog.LevelInfo, sibling+": "+text)
			return
		}
		fallthrough
	case report.EventCheckpointFailed:
		a.sayOfCards(slog.LevelWarn, sibling+": "+text)
	case report.EventExpelled: // its text has the name
		a.sayOfCards(slog.LevelWarn, text)
	}
}

// withGossipPort adds the default port to a cluster.Config.Bind that has only a host.
func withGossipPort(bind string) string {
	bind = cluster.Bracket(bind)
	if _, _, err := net.SplitHostPort(bind); err == nil || bind == "" {
		return bind
	}
	return net.JoinHostPort(strings.Trim(bind, "[]"), strconv.Itoa(cluster.DefaultPort))
}

// shiftAddresses returns where a sibling listens, and what it advertises. A fixed port stays predictable for firewalls,
// unless it is in use. An advertised port is forwarded to it, so it cannot be replaced in that case.
func shiftAddresses(listen, advertise string, shift int) (string, string) {
	listen, shifted := shiftPort(listen, shift), shiftPort(advertise, shift)
	if isForwarded := shifted != advertise; isForwarded || leavesPortOpen(listen) {
		return listen, shifted
	}
	l, err := net.Listen("tcp", listen)
	if err == nil {
		err = l.Close()
	}
	if err != nil {
		host, _, _ := net.SplitHostPort(listen) // the first node has checked it
		listen = net.JoinHostPort(host, "0")
	}
	return listen, advertise
}

// shiftPort adds to the port of an address, if it has a fixed one.
func shiftPort(addr string, shift int) string {
	host, text, err := net.SplitHostPort(addr)
	port, _ := strconv.Atoi(text)
	if err != nil || port == 0 {
		return addr
	}
	return net.JoinHostPort(host, strconv.Itoa(port+shift))
}

// source returns the configuration of the node through which this one has its data.
func (cfg *Config) source() *Config { return cmp.Or(cfg.firstNode, cfg) }

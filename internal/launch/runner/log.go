package runner

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// announce logs that the node starts and, when ctx ends, that it stops. stop cancels the latter, or waits until it is logged.
func (n *node) announce(ctx context.Context) (stop func()) {
	log := n.log
	if n.Mode == Solo {
		log.Info("run directory: " + n.Dir)
	} else if n.out.Interactive() {
		log.Info(fmt.Sprintf("%s: node %s, run directory %s", n.Job.Name, n.cfg.Gossip.Name, n.cfg.Dir))
	}
	if n.EmptyJoin {
		log.Warn("--join is empty: this node trains alone until others join it")
	}
	logged := make(chan struct{})
	cancel := context.AfterFunc(ctx, func() {
		defer close(logged)
		if !n.ended.Load() {
			log.Info("stopping after the current step, or without it if it takes long")
		}
	})
	return func() {
		if !cancel() {
			<-logged
		}
	}
}

// logReady logs the addresses of a node. For a Solo node, it logs only the address of the live page; narrator logs the
// rest.
func (n *node) logReady(r *train.Ready) {
	operated := n.Mode != Solo
	if operated {
		n.log.Info("listening", "gossip", r.Gossip, "grpc", r.GRPC)
	}
	if r.HTTP != "" {
		n.logPage(r.HTTP)
	}
	if operated && n.Listen {
		n.logHowToJoin(r.GRPC)
	}
}

// logPage logs the link to the live page. If other machines can reach the page, only a person gets the token, since the
// log of a service or a pod has many readers.
func (n *node) logPage(page string) {
	link := page
	if isRemote := strings.HasPrefix(page, "https:"); !isRemote || n.Mode == Solo || n.out.Interactive() {
		var err error
		if link, err = n.Access.Link(page); err != nil {
			n.log.Warn("the link to the live page lacks its token", "error", err)
			link = page
		}
	}
	n.log.Info("live page", "url", link)
}

// logKernels logs which kernels are in use, as a warning if this CPU supports only the slow ones. quiet omits all but that warning.
func logKernels(log *slog.Logger, quiet bool) {
	if kernel.Lacks() != "" {
		log.Warn("kernels: " + Kernels())
	} else if !quiet {
		log.Info("kernels: " + Kernels())
	}
}

// eventLog returns the logger for a component that runs beside the node and outlives it. With --events, its warnings and errors
// are also events of the given kind, so that a supervisor shows them. So is the first record after them, which reports the recovery.
func eventLog(out Reporter, kind report.EventKind) *slog.Logger {
	var warned atomic.Bool // by the last record
	return slog.New(slog.NewMultiHandler(out.Log().Handler(), ui.Handler{Func: func(r slog.Record) {
		text, warns := r.Message, r.Level >= slog.LevelWarn
		if !warned.Swap(warns) && !warns {
			return
		}
		if warns {
			text = "warning: " + text
		}
		for a := range r.Attrs {
			if a.Key == "error" {
				text += fmt.Sprintf(": %v", a.Value)
			}
		}
		out.Line(train.Line{Event: &train.Event{Time: r.Time, Kind: string(kind), Text: text}})
	}}))
}

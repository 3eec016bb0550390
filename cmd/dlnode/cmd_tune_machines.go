package main

import (
	"cmp"
	"context"
	"log/slog"
	"slices"

	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/internal/launch/dispatch"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/tune"
)

// checkMachines checks the flags that name hosts or pods, and sets cmd.elsewhere.
func (cmd *tuneCommand) checkMachines(fl *pflag.FlagSet) (err error) {
	if cmd.elsewhere, err = cmd.machines.options(fl); err != nil || cmd.elsewhere == nil {
		return err
	}
	local := []string{"join", "name", "insecure", "tensorboard"}
	if i := slices.IndexFunc(local, fl.Changed); i >= 0 {
		return usage("--%s applies only to a search on this machine, not on hosts or pods", local[i])
	}
	return nil
}

// searchElsewhere is like searchHere, but searches on hosts or pods.
func (cmd *tuneCommand) searchElsewhere(ctx context.Context, cfg tuner.Config, d *ui.Display) (results []tune.Result, err error) {
	r := &personReporter{stderr: cmd.stderr, display: d, loaded: func() {}}
	r.log = slog.New(ui.Handler{Func: r.show})
	noteLag(d, cfg.Search, leastWorkers(cmd.elsewhere, cfg.Workers))
	signaled, err := cmd.attached(ctx, cmd.elsewhere, func(ctx context.Context) (err error) {
		results, err = dispatch.Search(ctx, cfg, cmd.bind, *cmd.elsewhere, r)
		return err
	})
	if signaled && is[run.DataError](err) {
		err = errInterrupted
	}
	return results, err
}

// leastWorkers returns how many workers a search on hosts or pods has at least. each is the value of --workers. Its
// default depends on the CPUs, which are known for pods but not for hosts.
func leastWorkers(o *dispatch.Options, each int) int {
	if k := o.Kubernetes; k != nil {
		return k.Pods * cmp.Or(each, k.CPUs)
	}
	return len(o.Hosts) * cmp.Or(each, 1)
}

//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// Config describes a run.
type Config struct {
	Options
	Program string   // dlnode
	Env     []string // of its processes
	Dir     string   // an empty directory for all that the run writes
	Job     Job      // Epochs 0: as many as should last longer than the script
	Standby bool     // nodes may go on standby
	Log     func(format string, args ...any)
}

// Run trains a job while it plays a script. The report has the problems of the run; the error is that the script could not be
// played. If the job ends before the script, Run begins again with twice the epochs.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	for {
		report, err := runOnce(ctx, &cfg)
		if !errors.Is(err, errTooShort) {
			return report, err
		}
		cfg.Job.Epochs *= 2
		cfg.Log("%v; beginning again with %d epochs", err, cfg.Job.Epochs)
		if err := os.RemoveAll(filepath.Join(cfg.Dir, "nodes")); err != nil {
			return nil, err
		}
	}
}

// runOnce plays the script on new machines. It sets the epochs that it has chosen.
func runOnce(ctx context.Context, chosen *Config) (report *Report, err error) {
	cfg := *chosen
	bed, err := newTestbed(cfg)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, bed.close()) }()
	if cfg.Kinds, err = bed.choose(cfg); err != nil {
		return nil, err
	}
	script := Draw(cfg.Options)
	if cfg.Job.Epochs == 0 {
		if cfg.Job.Epochs, err = chooseEpochs(ctx, cfg, bed, script); err != nil {
			return nil, err
		}
	}
	chosen.Job.Epochs = cfg.Job.Epochs
	if err := bed.provide(cfg.Job.Epochs); err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(cfg.Dir, "script.txt"), []byte(script.String()), 0o644); err != nil {
		return nil, err
	}
	p, err := withFleet(ctx, cfg, "nodes", bed.machines, func(p *play) error { return p.run(script, bed) })
	if err != nil {
		return nil, err
	}
	if p.report.Want, err = oracle(ctx, cfg, bed); err != nil {
		return nil, err
	}
	return p.report, p.check()
}

// withFleet starts a node on each machine, calls use, and kills the processes that remain.
func withFleet(ctx context.Context, cfg Config, name string, machines []machine, use func(*play) error) (p *play, err error) {
	f, err := newFleet(cfg, name, machines)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.end()) }()
	for _, n := range f.nodes {
		if err := f.start(n, len(f.nodes)); err != nil {
			return nil, err
		}
	}
	p = &play{cfg: cfg, ctx: ctx, fleet: f, report: &Report{Options: cfg.Options, Job: cfg.Job}}
	return p, use(p)
}

// chooseEpochs chooses a number of epochs that outlasts a script, by the speed of the nodes in two trials. Nodes that
// share the cores of one machine may be faster while faults have removed some, so the second trial has the fewest nodes
// that faults leave.
func chooseEpochs(ctx context.Context, cfg Config, bed *testbed, script Script) (epochs int, err error) {
	const trialDays = 60
	if err := bed.provide(trialDays); err != nil {
		return 0, err
	}
	var fastest float64
	for _, nodes := range []int{cfg.Nodes, cfg.Nodes - cfg.Nodes/2} {
		rate, err := measureRate(ctx, cfg, bed.machines[:nodes])
		if err != nil {
			return 0, err
		}
		cfg.Log("%d nodes do %.0f steps a second without faults", nodes, rate)
		fastest = max(fastest, rate)
	}
	epochs = cfg.Job.epochsFor(script.end()+2*calm, fastest)
	if cfg.Job.IsLog {
		epochs = max(epochs, trialDays) // the job learns all that the bucket has
	}
	cfg.Log("the job gets %d epochs of %d steps", epochs, cfg.Job.Steps())
	return epochs, nil
}

// measureRate returns the steps per second of the nodes on some machines.
func measureRate(ctx context.Context, cfg Config, machines []machine) (rate float64, err error) {
	var diskless []machine // so that the run finds no checkpoints of the trial
	for _, m := range machines {
		diskless = append(diskless, machine{place: m.place, gateway: m.gateway})
	}
	cfg.Job.Epochs = 1000
	_, err = withFleet(ctx, cfg, fmt.Sprint("trial-", len(machines)), diskless, func(p *play) error {
		if err := p.await("all nodes in one view", p.fleet.together); err != nil {
			return err
		}
		if err := p.wait(calm); err != nil { // the first steps are slower
			return err
		}
		first, began := p.fleet.step(), time.Now()
		err := p.wait(4 * time.Second)
		rate = float64(p.fleet.step()-first) / time.Since(began).Seconds()
		return err
	})
	return rate, err
}

// oracle trains the job with one process alone.
func oracle(ctx context.Context, cfg Config, bed *testbed) (want rig.Outcome, err error) {
	cfg.Log("training with one process, to compare")
	alone := machine{place: bed.machines[0].place, gateway: bed.machines[0].gateway}
	p, err := withFleet(ctx, cfg, "alone", []machine{alone}, (*play).finish)
	if err != nil {
		return want, err
	}
	if len(p.report.Outcomes) != 1 || len(p.report.Problems) > 0 {
		return want, fmt.Errorf("one process alone has no result: %v", p.report.Problems)
	}
	return p.report.Outcomes[0].Outcome, nil
}

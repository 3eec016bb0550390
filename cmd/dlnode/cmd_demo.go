package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/examples"
	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// demoFlags are the flags of dlnode demo.
type demoFlags struct {
	nodes, epochs, threads int
	job, dir               string
	keep, noChaos          bool
}

func (m *Main) newDemoCommand() *cobra.Command {
	var f demoFlags
	c := &cobra.Command{
		Use:   "demo",
		Short: "Demonstrate fault tolerance and reproducibility on MNIST",
		Long: "Download MNIST and train the network of the Keras tutorial with four local processes. During\n" +
			"training, kill the coordinator with SIGKILL and start a new node, which joins the others. Then\n" +
			"train the same job with a single process and check that the two models are bit-identical.",
		Args: takes(),
		RunE: func(c *cobra.Command, _ []string) error { return m.demo(c.Context(), f) },
	}
	fl := c.Flags()
	fl.IntVarP(&f.nodes, "nodes", "n", 4, "`number` of nodes to start")
	fl.IntVar(&f.epochs, "epochs", 0, "`number` of epochs to train (default that of the job)")
	fl.IntVar(&f.threads, "threads", 0, threadsUsage)
	fl.BoolVar(&f.noChaos, "no-chaos", false, "do not kill or add a node")
	fl.StringVar(&f.job, "job", "", "job `file` to train instead of the built-in one")
	fl.StringVar(&f.dir, "dir", "", "empty or new `directory` for the runs, which is kept (default a temporary one, which is removed)")
	fl.BoolVar(&f.keep, "keep", false, "keep the temporary directory")
	return c
}

// errInterrupted is the error of a command that the user has interrupted.
var errInterrupted = errors.New("interrupted")

func (m *Main) demo(ctx context.Context, f demoFlags) error {
	j, err := f.load()
	if err != nil {
		return err
	}
	if err := (launchFlags{nodes: f.nodes, threads: f.threads}).check(j); err != nil {
		return err
	}
	dir, temporary, err := m.demoDir(f.dir)
	if err != nil {
		return err
	}
	err = m.runDemo(ctx, j, f, dir)
	if errors.Is(err, context.Canceled) {
		err = errInterrupted
	}
	if temporary && !f.keep && (err == nil || errors.Is(err, errInterrupted)) {
		return errors.Join(err, os.RemoveAll(dir))
	}
	if err == nil {
		m.drawOwnCurves(filepath.Join(dir, "several"))
		m.drawOwnCurves(filepath.Join(dir, "one"))
	}
	fmt.Fprintf(m.Stdout, "logs, checkpoints and journals: %s\n", dir)
	return err
}

// load returns the job to train, with the changes of the flags.
func (f demoFlags) load() (*job.Job, error) {
	var j *job.Job
	var err error
	if f.job != "" {
		j, err = loadJob(f.job)
	} else {
		j, err = job.Parse("mnist-mlp.yaml (built in)", examples.MNIST)
	}
	switch {
	case err != nil:
		return nil, exit(codeUsage, err)
	case f.epochs < 0:
		return nil, usage("--epochs: %d is not allowed (want at least 1)", f.epochs)
	case f.epochs > 0:
		j.Epochs = f.epochs
	}
	return j, exit(codeUsage, j.Validate())
}

// demoDir returns an empty directory: with the checkpoints of an earlier run, the nodes would resume
// it.
func (m *Main) demoDir(dir string) (path string, temporary bool, err error) {
	if dir != "" {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return "", false, err
		}
		inside, err := os.ReadDir(dir)
		if err == nil && len(inside) > 0 {
			err = usage("--dir: %s is not empty: specify an empty or new directory", dir)
		}
		return dir, false, err
	}
	path, err = os.MkdirTemp("", "dlnode-demo-")
	return path, true, err
}

// runDemo trains a job with several nodes and faults, then with one node, and compares the models.
func (m *Main) runDemo(ctx context.Context, j *job.Job, f demoFlags, dir string) error {
	if _, err := m.prepareData(ctx, j, launchFlags{}); err != nil {
		return err
	}
	path := filepath.Join(dir, "job.yaml")
	if err := writeJob(j, path); err != nil {
		return err
	}
	faults := &demoFaults{nodes: f.nodes, off: f.noChaos}
	flags := launchFlags{nodes: f.nodes, threads: f.threads, pin: true, noStandby: true, dir: filepath.Join(dir, "several"), logLevel: "info", http: loopbackPage()}
	several, err := m.trainDemo(ctx, j, path, flags, faults)
	if err != nil {
		return err
	}
	fmt.Fprintf(m.Stdout, "%s took %s%s\n", ui.Plural(f.nodes, "node"), took(several.Took), faults.summary())
	if err := m.printTest(ctx, j, several.Result.Checkpoint); err != nil {
		return err
	}
	fmt.Fprintf(m.Stdout, "model SHA-256  %s\n\nthe same job again, from scratch with a single process\n", several.Result.ModelSHA256)
	flags.nodes, flags.dir, flags.http = 1, filepath.Join(dir, "one"), ""
	one, err := m.trainDemo(ctx, j, path, flags, &demoFaults{off: true})
	if err != nil {
		return err
	}
	fmt.Fprintf(m.Stdout, "1 node took %s\nmodel SHA-256  %s\n", took(one.Took), one.Result.ModelSHA256)
	return m.compareResults(several.Result, one.Result)
}

// writeJob writes the job file that the nodes read.
func writeJob(j *job.Job, path string) error {
	var text bytes.Buffer
	if err := j.Show(&text); err != nil {
		return err
	}
	return os.WriteFile(path, text.Bytes(), 0o644)
}

// trainDemo trains a job to its end, with faults on the way.
func (m *Main) trainDemo(ctx context.Context, j *job.Job, path string, f launchFlags, faults *demoFaults) (fleet.Outcome, error) {
	d := m.display(m.Stdout)
	cfg, err := m.fleetConfig(j, path, f, d)
	if err != nil {
		return fleet.Outcome{}, errors.Join(err, d.Close())
	}
	cfg.Watch = func(f *fleet.Fleet, p train.Progress) { faults.watch(f, p) }
	printStart(d, j, f)
	o, err := runFleet(ctx, cfg)
	if err = errors.Join(err, d.Close(), faults.err); err == nil && !o.Finished {
		err = errInterrupted
	}
	return o, err
}

// printTest prints loss and metrics of a model on the test set.
func (m *Main) printTest(ctx context.Context, j *job.Job, path string) error {
	ctx, stop := interruptible(ctx)
	defer stop()
	snap, _, err := m.loadCheckpoint(path)
	if err != nil {
		return err
	}
	t, err := m.openTask(ctx, j, m.dataEnv())
	if err != nil || t.Test == nil {
		return err
	}
	params, err := t.LoadModel(snap)
	if err != nil {
		return exit(codeForeign, err)
	}
	values, _, err := evaluate(ctx, t, params, t.Test)
	if err != nil {
		return err
	}
	for _, v := range values {
		fmt.Fprintf(m.Stdout, "%-14s %s\n", "test "+v.Name, ui.Number(float64(v.Value)))
	}
	return nil
}

// compareResults prints "equal" if two runs have the same result, and returns an error otherwise.
func (m *Main) compareResults(several, one train.Result) error {
	if several.ModelSHA256 != one.ModelSHA256 {
		return errors.New("the models differ: this is a bug in dlnode, please report it")
	}
	if several.StateSHA256 != one.StateSHA256 {
		return fmt.Errorf("the models are equal, but their states differ (%s and %s): this is a bug in dlnode, please report it", several.StateSHA256, one.StateSHA256)
	}
	_, err := fmt.Fprintln(m.Stdout, "equal")
	return err
}

// demoFaults kills the coordinator during a run, and later starts a new node.
type demoFaults struct {
	nodes  int // at the start
	off    bool
	killed string // the node that was killed, "" before
	joined string // the node that was started, "" before
	err    error
}

// When they happen, in percent of all steps.
const (
	killAt = 30
	joinAt = 55
)

// nodeStarter is the part of a fleet that demoFaults uses.
type nodeStarter interface {
	Kill(id, why string) error
	Add(id, why string) error
}

// watch is called with each progress of the run. It never kills the last node.
func (d *demoFaults) watch(f nodeStarter, p train.Progress) {
	switch done := 100 * p.Step; {
	case d.off || d.err != nil:
	case d.killed == "" && done >= killAt*p.Steps && p.World > 1 && p.Coordinator != "":
		d.killed = p.Coordinator
		d.err = f.Kill(d.killed, fmt.Sprintf("step %d: killing %s, the coordinator, with SIGKILL", p.Step, d.killed))
	case d.joined == "" && done >= joinAt*p.Steps && (d.killed != "" || d.nodes == 1):
		d.joined = fleet.NodeID(d.nodes + 1)
		d.err = f.Add(d.joined, fmt.Sprintf("step %d: starting a new node, %s", p.Step, d.joined))
	}
}

// summary returns what happened, as the end of a sentence.
func (d *demoFaults) summary() string {
	switch {
	case d.off:
		return ""
	case d.killed == "" && d.joined == "":
		return " (the run was too short to kill a node: try more --epochs)"
	case d.killed == "":
		return fmt.Sprintf("; %s joined", d.joined)
	case d.joined == "":
		return fmt.Sprintf("; %s was killed", d.killed)
	}
	return fmt.Sprintf("; %s was killed, %s joined", d.killed, d.joined)
}

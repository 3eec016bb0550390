package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// launchFlags are the flags of dlnode launch.
type launchFlags struct {
	nodes, maxRestarts, threads, minNodes int
	dir, fork, logLevel, http             string
	leaveGrace                            time.Duration
	pin, tensorboard, noStandby           bool
	data                                  dataFlags
	checkpoints                           checkpointPlace
	uploads                               uploads  // of the checkpoints, while the data is prepared
	others                                []string // the flags given besides those that resumeCommand writes itself, as arguments
}

// runsDir has the run directories of launches without --dir. 'dlnode status' looks for the newest
// launch there.
const runsDir = "runs"

func (m *Main) newLaunchCommand() *cobra.Command {
	var f launchFlags
	c := &cobra.Command{
		Use:        "launch job.yaml",
		SuggestFor: []string{"train", "fit", "start"},
		Short:      "Train with several processes on this machine",
		Long: "Start several nodes as local processes for data-parallel training. A node that dies is restarted\n" +
			"and rejoins the others. Logs, checkpoints and journals are written to the run directory.\n\n" +
			"On Ctrl-C all nodes complete the current step, save a checkpoint and exit. The same command\n" +
			"with --dir resumes from there, with any number of nodes.",
		Args: takes("job.yaml"),
		RunE: func(c *cobra.Command, args []string) error {
			if !c.Flags().Changed("http") {
				f.http = loopbackPage()
			}
			f.others = givenFlags(c, "nodes", "dir", "checkpoints", "fork")
			return m.launch(c.Context(), args[0], f)
		},
	}
	fl := c.Flags()
	fl.IntVarP(&f.nodes, "nodes", "n", 4, "`number` of nodes to start")
	fl.StringVar(&f.dir, "dir", "", "run `directory`; if it contains an earlier run, that run is resumed (default runs/JOB-TIME)")
	fl.IntVar(&f.maxRestarts, "max-restarts", 3, "maximum `number` of restarts of a node that dies")
	fl.IntVar(&f.threads, "threads", 0, threadsUsage)
	fl.BoolVar(&f.pin, "pin", true, pinUsage)
	fl.IntVar(&f.minNodes, "min-nodes", 0, minNodesUsage)
	fl.BoolVar(&f.noStandby, "no-standby", false, noStandbyUsage)
	fl.StringVar(&f.fork, "fork", "", forkUsage)
	f.data.add(c, "the first node, which reads the job's dataset")
	fl.Var(&f.checkpoints, "checkpoints", "bucket `URL`, s3://BUCKET/PREFIX, to upload checkpoints to; a launch with an empty --dir resumes from there")
	fl.StringVar(&f.http, "http", "127.0.0.1:0", "`host:port` of the first node's live page; the others use the following ports. Port 0 selects free ones, 'off' disables the pages")
	fl.BoolVar(&f.tensorboard, "tensorboard", false, tensorboardUsage)
	fl.StringVar(&f.logLevel, "log-level", "info", "minimum log `level` of the nodes: debug, info, warn or error")
	fl.DurationVar(&f.leaveGrace, "leave-grace", 30*time.Second, "grace period for a node to shut down before it is killed")
	return c
}

const (
	threadsUsage = "`number` of compute threads per node (default its share of the CPUs)"
	pinUsage     = "pin each node to its own CPUs if the total number of threads equals the number of CPUs (Linux only)"
)

func (m *Main) launch(ctx context.Context, path string, f launchFlags) error {
	j, err := loadJob(path)
	if err != nil {
		return err
	}
	if err := f.check(j); err != nil {
		return err
	}
	if f.dir == "" {
		f.dir = newRunDir(j.Name, time.Now())
	}
	if err := m.checkUnused(ctx, f.dir); err != nil {
		return err
	}
	lock, err := lockLaunch(f.dir)
	if err != nil {
		return err
	}
	defer lock.Release() // also released when the process exits
	if err := rememberJobFile(f.dir, path); err != nil {
		return err
	}
	dir := fleet.Layout(f.dir).Checkpoints()
	_, f.checkpoints.bucket = f.checkpoints.of(j, f.dir)
	f.uploads, err = m.openUploads(ctx, f.checkpoints.bucket, dir, j.Checkpoint.Keep, nil)
	if err != nil {
		return err
	}
	data, err := m.prepareData(ctx, j, f)
	if err = errors.Join(err, f.uploads.close(ctx, false, nil)); err != nil { // the nodes open it again
		return err
	}
	if data.forked {
		f.fork = ""
	}
	d := m.display(m.Stdout)
	for _, n := range data.notes {
		d.Event(noteLine(n))
	}
	o, err := m.train(ctx, j, path, f, d)
	if err = errors.Join(err, d.Close()); err != nil {
		return err
	}
	if o.Finished {
		m.drawOwnCurves(f.dir)
	}
	if data.skipped != "" {
		m.printf(m.Stdout, "warning: %s\n", data.skipped)
	}
	return m.printOutcome(m.Stdout, outcome{o, j, data.train, f.dir, f.checkpoints.bucket, f.resumeCommand(path), o.Result.Assessment})
}

// check returns an error if the nodes could never train the job.
func (f launchFlags) check(j *job.Job) error {
	need := j.MinNodes
	if f.minNodes > 0 {
		need = f.minNodes
	}
	switch {
	case f.nodes < 1:
		return usage("--nodes: %d is not allowed (want at least 1)", f.nodes)
	case f.maxRestarts < 0:
		return usage("--max-restarts: %d is not allowed (want at least 0)", f.maxRestarts)
	case f.threads < 0:
		return usage("--threads: %d is not allowed (want at least 1, or 0 for a share of the CPUs)", f.threads)
	case !isPage(f.http):
		return usage("--http: %q is not allowed (want host:port, or off)", f.http)
	case f.checkpoints.dir != "":
		return usage("--checkpoints: %q is not allowed (want s3://BUCKET/PREFIX; the local checkpoints are in the directory of --dir)", f.checkpoints.dir)
	case need > f.nodes:
		return usage("--nodes: %d is not allowed (want at least min_nodes, which is %d: training waits for that many nodes)", f.nodes, need)
	}
	return nil
}

// nodeThreads returns the number of compute threads of each node.
func (f launchFlags) nodeThreads() int {
	return cmp.Or(f.threads, max(1, supervise.Processors()/f.nodes))
}

// loopbackPage returns an address for a live page that only this machine can read. The machine may be IPv6-only.
func loopbackPage() string { return net.JoinHostPort(supervise.Loopback(), "0") }

// isPage reports whether addr is a valid value of --http.
func isPage(addr string) bool {
	_, port, err := net.SplitHostPort(addr)
	return addr == "" || addr == "off" || err == nil && port != ""
}

// newRunDir returns the path of a run directory that does not exist yet.
func newRunDir(name string, now time.Time) string {
	base := filepath.Join(runsDir, name+now.Format("-20060102-150405"))
	dir := base
	for i := 2; ; i++ {
		if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
			return dir
		}
		dir = base + "-" + strconv.Itoa(i)
	}
}

// checkUnused returns an error if another launch uses a run directory.
func (m *Main) checkUnused(ctx context.Context, dir string) error {
	r, err := fleet.ReadRoster(fleet.Layout(dir))
	if err != nil {
		return nil // no launch is running, or its file is corrupt
	}
	ask, err := m.statusCaller(accessFlags{})
	if err != nil {
		return err
	}
	for _, n := range r.Nodes {
		if s, err := ask(ctx, n.GRPC); err == nil && s.Incarnation == n.Incarnation {
			return usage("--dir: %s is in use by the launch with process id %d: stop it, or choose another directory", dir, r.PID)
		}
	}
	return nil
}

// train runs the nodes until all have ended.
func (m *Main) train(ctx context.Context, j *job.Job, path string, f launchFlags, d *ui.Display) (fleet.Outcome, error) {
	cfg, err := m.fleetConfig(j, path, f, d)
	if err != nil {
		return fleet.Outcome{}, err
	}
	printStart(d, j, f)
	return runFleet(ctx, cfg)
}

// printStart prints what is started, and warns of idle nodes and slow kernels.
func printStart(d *ui.Display, j *job.Job, f launchFlags) {
	d.Event(fmt.Sprintf("%s: %s on this machine, run directory %s", j.Name, ui.Plural(f.nodes, "node"), f.dir))
	if at := f.checkpoints.bucket; at != "" {
		d.Event("checkpoints are uploaded to " + at)
	}
	if v := j.Units(); v < f.nodes && j.Sync != nil {
		d.Event(fmt.Sprintf("%d of %d nodes will be idle: the job has only %s (sync.virtual_workers)", f.nodes-v, f.nodes, ui.Plural(v, "virtual worker")))
	} else if v < f.nodes {
		d.Event(fmt.Sprintf("%d of %d nodes will be idle: a step has only %s (batch.global / batch.microbatch)", f.nodes-v, f.nodes, ui.Plural(v, "microbatch")))
	}
	if kernel.Lacks() != "" {
		d.Event("kernels: " + kernels())
	}
}

// runFleet calls fleet.Run and gives its error an exit code.
func runFleet(ctx context.Context, cfg fleet.Config) (fleet.Outcome, error) {
	o, err := fleet.Run(ctx, cfg)
	if failed := (*fleet.Failure)(nil); errors.As(err, &failed) {
		return o, exit(failed.Status, fmt.Errorf("%w\nLogs: %s", err, cfg.Dir.Logs()))
	}
	return o, err
}

// fleetConfig returns the nodes to start for the flags of launch.
func (m *Main) fleetConfig(j *job.Job, path string, f launchFlags, d *ui.Display) (fleet.Config, error) {
	program, err := os.Executable()
	if err != nil {
		return fleet.Config{}, fmt.Errorf("cannot locate the dlnode executable to start nodes: %w", err)
	}
	args := []string{"--log-level", f.logLevel}
	if f.minNodes > 0 {
		args = append(args, "--min-nodes", strconv.Itoa(f.minNodes))
	}
	if f.fork != "" {
		args = append(args, "--fork", f.fork)
	}
	if f.noStandby {
		args = append(args, "--no-standby")
	}
	if f.tensorboard {
		args = append(args, "--tensorboard")
	}
	args = append(args, f.checkpoints.args()...)
	if f.http == "off" {
		f.http = ""
	}
	return fleet.Config{
		HTTP: f.http, Ready: printPage(d),
		Program: program, Env: m.Env, Job: path, JobName: j.Name, Dir: fleet.Layout(f.dir),
		Nodes: f.nodes, Threads: f.nodeThreads(), Pin: f.pin && m.getenv("GOMAXPROCS") == "", Args: args, ArgsOf: f.data.argsOf, Display: d,
		Policy: supervise.Policy{
			MaxRestarts: f.maxRestarts, LeaveGrace: f.leaveGrace, Permanent: []int{codeUsage, codeData, codeForeign, codeFatal, codeExpelled},
		},
	}, nil
}

// printPage returns a function that prints the address of the first node's live page, which has the port of --http.
func printPage(d *ui.Display) func(train.Ready) {
	printed := false
	return func(r train.Ready) {
		if r.HTTP != "" && r.Node == fleet.NodeID(1) && !printed {
			printed = true
			d.Event("live page: " + r.HTTP)
		}
	}
}

// resumeCommand returns the shell command that resumes a launch. It omits --fork, since the run has started.
func (f launchFlags) resumeCommand(path string) string {
	words := []string{"dlnode", "launch", "-n", strconv.Itoa(f.nodes), "--dir", f.dir}
	return shellText(slices.Concat(words, f.checkpoints.args(), f.others, []string{path}))
}

// preparedData is what launch reports about the data, before the first step and at the end.
type preparedData struct {
	train   dataset.Dataset // closed; nil if the data was not opened
	notes   []dataset.Note
	skipped string // files or rows that were skipped, "" if none
	forked  bool   // the run is a fork, and the nodes find its starting state without --fork
}

// prepareData downloads and decodes the data of a job into the cache, so that the nodes don't all do
// it, builds the model and checks that all nodes fit into memory, so that an error appears once.
// With --data-cache each node has a cache of its own.
func (m *Main) prepareData(ctx context.Context, j *job.Job, f launchFlags) (data preparedData, err error) {
	if f.data.source != fromPeers && f.data.cache != 0 {
		return data, nil
	}
	l := m.loader(f.data.env(m.dataEnv(), f.dir), f.uploads)
	existing, err := l.FindRun(ctx, j, fleet.Layout(f.dir).Checkpoints())
	if err != nil {
		return data, err
	}
	from, err := l.InitialState(existing, f.fork)
	if err != nil {
		return data, loadError(ctx, err)
	}
	ctx, stop := interruptible(ctx)
	defer stop()
	t, err := l.Task(ctx, j, from)
	if err != nil {
		return data, loadError(ctx, err)
	}
	data.notes, err = t.Notes()
	data.train, data.skipped = t.Train, dataset.SkippedText(t.Train)
	if err = dataError(ctx, errors.Join(err, dataset.Close(t.Train, t.Test))); err == nil && f.nodes > 0 {
		err = t.CheckMemory(f.nodeThreads(), f.nodes)
	}
	if err == nil {
		data.forked, err = existing.KeepStart(t)
	}
	return data, err
}

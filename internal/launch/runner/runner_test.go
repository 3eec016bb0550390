package runner

import (
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"weak"

	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/slurm"
	"github.com/dlnode/dlnode/internal/net/secret"
	"github.com/dlnode/dlnode/internal/node/rendezvous"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// recorder is a Reporter that keeps the log and the results.
type recorder struct {
	log     *slog.Logger
	text    strings.Builder // read it only after the run
	results []Result
}

func newRecorder() *recorder {
	r := &recorder{}
	r.log = slog.New(slog.NewTextHandler(&r.text, nil))
	return r
}

func (r *recorder) Log() *slog.Logger    { return r.log }
func (r *recorder) Interactive() bool    { return false }
func (r *recorder) Line(train.Line)      {}
func (r *recorder) Close() error         { return nil }
func (r *recorder) Result(result Result) { r.results = append(r.results, result) }

const smallJob = `name: small
data: {synthetic: {samples: 8, test_samples: 4, features: 3, classes: 2}}
model: [dense: {units: 2, activation: softmax}]
loss: sparse_categorical_crossentropy
batch: {global: 4, microbatch: 4}
`

// The default directories are relative paths, so the test is not parallel.
func TestOptionsDecideWhatANodeLogsAndWrites(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer taken.Close()
	listening := Network{Listen: true, Bind: "127.0.0.1:0", GRPC: "127.0.0.1:0"}
	for _, c := range []struct {
		about    string
		o        Options
		locked   string // a directory that another node uses
		dir      string
		logs     []string
		omits    string
		knowsJob bool
	}{
		{about: "a node", dir: "runs/small/host", logs: []string{"msg=listening"}, omits: "estimated memory", knowsJob: true},
		{about: "a supervised node", o: Options{Mode: Supervised, Dir: "own"}, dir: "own", omits: "estimated memory"},
		{about: "a run", o: Options{Mode: Solo, Dir: "own"}, dir: "own", logs: []string{"estimated memory"}, omits: "in a cluster", knowsJob: true},
		{
			about: "a run that listens", o: Options{Mode: Solo, Dir: "own", Network: listening, Access: access.Credentials{Insecure: true}}, dir: "own",
			logs: []string{"GB in a cluster", "work for only one machine"}, omits: "msg=listening", knowsJob: true,
		},
		{ // a restart while the process before is still leaving would otherwise silently restart from scratch
			about: "a second node with the default name", locked: "runs/small/host", dir: "runs/small/host-2",
			logs: []string{"level=WARN", "(node host, since", "name=host-2"}, omits: "host-3", knowsJob: true,
		},
		{
			about: "a page whose port is taken", o: Options{Page: access.Page{Addr: taken.Addr().String()}}, dir: "runs/small/host",
			logs: []string{"training continues without it"}, omits: "url=", knowsJob: true,
		},
	} {
		t.Run(c.about, func(t *testing.T) {
			t.Chdir(t.TempDir())
			if c.locked != "" {
				lock, err := rundir.Acquire(c.locked, "node host")
				check(t, err)
				defer lock.Release()
			}
			o, out := Request{Options: c.o}, newRecorder()
			o.Name, o.JobFile, o.Threads, o.NoCurves = "host", "job.yaml", 1, true
			check(t, os.WriteFile(o.JobFile, []byte(smallJob), 0o644))
			o.Job, err = job.Load(o.JobFile)
			check(t, err)
			r, err := Run(t.Context(), o, out)
			r.Close(t.Context())
			check(t, err)
			if !r.Finished || len(out.results) != 1 || filepath.ToSlash(r.Dir) != c.dir {
				t.Errorf("finished: %t, with %d reported results, in %s; want one in %s", r.Finished, len(out.results), r.Dir, c.dir)
			}
			if knowsJob := rundir.Dir(r.Dir).StartedBy() != ""; knowsJob != c.knowsJob || (r.Saved != nil) != (o.Mode == Solo) {
				t.Errorf("the directory knows its job: %t; the saved model is %+v", knowsJob, r.Saved)
			}
			log := out.text.String()
			if slices.ContainsFunc(c.logs, func(part string) bool { return !strings.Contains(log, part) }) || strings.Contains(log, c.omits) {
				t.Errorf("want a log with %q and without %q:\n%s", c.logs, c.omits, log)
			}
		})
	}
}

// The scores of a finished run need the memory of its training.
func TestAResultHoldsNoMemoryOfTraining(t *testing.T) {
	for _, shared := range []bool{false, true} {
		dir := t.TempDir()
		j, err := job.Parse("job.yaml", []byte(smallJob))
		check(t, err)
		o := Request{Job: j, Options: Options{Mode: Solo, Name: "host", Dir: dir, NoCurves: true}}
		o.Threads, o.Page.Addr = 1, "127.0.0.1:0"
		if shared {
			o.Bind, o.Access.Insecure = "127.0.0.1:0", true
			o.Group, err = o.Enter(t.Context(), "", "", func(text string) { t.Log(text) })
			check(t, err)
			defer o.Group.Leave(nil, false)
		}
		n := newNode(o, newRecorder())
		var task weak.Pointer[train.Task]
		n.observe(train.Observer{Task: func(t *train.Task) { task = weak.Make(t) }})
		r, err := n.run(t.Context())
		t.Cleanup(func() { r.Close(t.Context()) })
		check(t, err)
		node := weak.Make(n)
		runtime.GC()
		if node.Value() != nil || task.Value() != nil || *bridge.Of(&r.Result) != nil {
			t.Errorf("shared %t: the result keeps the node %p, its task %p, or its state %p", shared, node.Value(), task.Value(), *bridge.Of(&r.Result))
		}
	}
}

func TestTheChoiceOfASharedDirectory(t *testing.T) {
	const none = ""
	tasks, requeued, array := slurm.Task{InJob: true, Tasks: 3}, slurm.Task{InJob: true, Requeued: true}, slurm.Task{InJob: true, Tasks: 2, ArrayIndex: "7"}
	for _, c := range []struct {
		about  string
		o      Options
		shared map[string]string // existing shared directories, with their job files
		alone  map[string]string // those of single nodes
		want   string
	}{
		{about: "no scheduler", want: none},
		{about: "asked for", o: Options{Shared: new(true)}, want: "runs/a"},
		{about: "asked for, with a directory", o: Options{Shared: new(true), Dir: "own"}, want: "own"},
		{about: "tasks", o: Options{Slurm: tasks}, want: "runs/a"},
		{about: "tasks, but turned off", o: Options{Slurm: tasks, Shared: new(false)}, want: none},
		{about: "tasks that join", o: Options{Slurm: tasks, Network: Network{Join: []string{"b"}}}, want: none},
		{about: "tasks that listen", o: Options{Slurm: tasks, Network: Network{Listen: true}}, want: none},
		{about: "a job of an array", o: Options{Slurm: array}, want: "runs/a_7"},
		{about: "an array that shares", o: Options{Slurm: array, Shared: new(true)}, want: "runs/a"},
		{about: "one task resumes a shared run", o: Options{Slurm: slurm.Task{InJob: true}}, shared: map[string]string{"runs/a": "a.yaml"}, want: "runs/a"},
		{about: "another job has the directory", o: Options{Slurm: tasks}, shared: map[string]string{"runs/a": "other.yaml"}, want: "runs/a-2"},
		{about: "requeued on another host", o: Options{Slurm: requeued}, alone: map[string]string{"runs/a/first": "a.yaml"}, want: "runs/a/first"},
		{about: "a requeued run has no host in its directory", o: Options{Slurm: requeued, Mode: Solo}, want: none},
		{about: "a single node has run another job", o: Options{Slurm: tasks}, alone: map[string]string{"runs/a/first": "other.yaml"}, want: "runs/a-2"},
	} {
		t.Run(c.about, func(t *testing.T) {
			t.Chdir(t.TempDir())
			check(t, errors.Join(os.WriteFile("a.yaml", []byte("a"), 0o644), os.WriteFile("other.yaml", []byte("other"), 0o644)))
			for dir, file := range c.shared {
				_, err := rendezvous.Open(dir, file, secret.New())
				check(t, err)
			}
			for dir, file := range c.alone {
				check(t, errors.Join(os.MkdirAll(dir, 0o777), rundir.Dir(dir).RememberJob(file)))
			}
			o, usual, got := c.o, rundir.ForJob("a"), none
			if o.Shares(usual, func(string) {}) {
				dir, err := o.openShared("a.yaml", usual)
				check(t, err)
				got = filepath.ToSlash(dir.Path)
			}
			if got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestAJoinedRunRemembersTheInviterAndRecentNodes(t *testing.T) {
	t.Parallel()
	run := &joinedRun{Seeds: []string{"a"}}
	run.met([]string{"a", "b", "c"})
	run.met([]string{"c", "d"})
	record := joinRecord(rundir.Joins(t.TempDir()).Record("[fd00::5]:7947"))
	check(t, record.write(run))
	got, err := record.read()
	if want := []string{"a", "c", "d", "b"}; err != nil || !slices.Equal(got.Seeds, want) {
		t.Errorf("got %+v (%v), want the seeds %v", got, err, want)
	}
}

func TestTheAdviceToStartARunNamesAnUnusualPort(t *testing.T) {
	t.Parallel()
	for addr, want := range map[string]string{
		"a:7947":     "dlnode train JOB --listen",
		"[::1]:7999": "dlnode train JOB --listen --grpc :7999",
	} {
		if got := strings.Join(listenCommand(addr).Words(), " "); got != want {
			t.Errorf("%s: got %q, want %q", addr, got, want)
		}
	}
}

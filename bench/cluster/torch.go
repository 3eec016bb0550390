package cluster

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/bench/internal/table"
	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/job"
)

//go:embed peers/*.py
var peerFiles embed.FS

// Torch measures a step of PyTorch's methods with peers/speed.py, for the example that has the job's name, with the job's global batch.
// An example that has no job file is given by its name, and -batch.
var Torch = harness.Command[Methods]{
	Name: "cluster-torch", Args: "JOB", Summary: "a step of PyTorch's distributed methods on the same scale model (needs root)",
	Flags: func(flags *flag.FlagSet) harness.Measure[Methods] {
		var m model
		m.flags(flags)
		changes := setFlag(flags)
		python := flags.String("python", "python3", "`interpreter` with torch and torchft")
		args := flags.String("python-args", "", "further `arguments` of peers/speed.py")
		batch := flags.Int("batch", 0, "`samples` of all machines in a step; JOB is then only a name, such as resnet18")
		return func(ctx context.Context, env *harness.Env) (result Methods, err error) {
			j, err := torchJob(env.Args[0], changes, *batch)
			if err := errors.Join(err, m.resolve()); err != nil {
				return result, err
			}
			err = withMachines(m, env.Dir, func(s *machines) error { return result.measure(ctx, s, j, *python, strings.Fields(*args)) })
			return result, err
		}
	},
}

// torchJob returns the job in a file. If a batch is given, it returns a job with only that batch and a name.
func torchJob(name string, changes jobFile, batch int) (*job.Job, error) {
	if batch > 0 {
		j := &job.Job{}
		j.Name, j.Batch.Global = name, batch
		return j, nil
	}
	f, err := readJob(name, changes)
	if err != nil {
		return nil, err
	}
	return f.parse()
}

// Methods is the result of Torch, and what speed.py writes.
type Methods struct {
	Setting, Version string
	Stretch          float64 // of the model
	Methods          []Method
}

// Method is one of PyTorch's methods, and how long some of its steps took on this computer.
type Method struct {
	Name    string
	Steps   int
	Seconds float64
}

// Step returns the time of a step of the machines, and 0 if the method was not measured.
func (r Methods) Step(method string) time.Duration {
	for _, m := range r.Methods {
		if m.Name == method {
			return time.Duration(1e9 * m.Seconds / r.Stretch / float64(m.Steps))
		}
	}
	return 0
}

// Tables returns a row for each method.
func (r Methods) Tables() []*table.Table {
	t := table.New("method", "step, measured", "steps")
	t.Above = r.Setting + ", " + r.Version
	for _, m := range r.Methods {
		t.Add(m.Name, short(r.Step(m.Name)), m.Steps)
	}
	return []*table.Table{t}
}

// measure runs the script on all machines. The limits are applied when all processes have warmed up.
func (r *Methods) measure(ctx context.Context, s *machines, j *job.Job, python string, args []string) error {
	r.Setting, r.Stretch = fmt.Sprintf("%v.\n%s: global batch %d", s.model, j.Name, j.Batch.Global), s.stretch()
	if err := os.CopyFS(s.dir, peerFiles); err != nil {
		return err
	}
	for i := range s.machines {
		name := fmt.Sprint("node-", i)
		script := []string{
			python, filepath.Join(s.dir, "peers", "speed.py"), j.Name, s.dir, fmt.Sprint("--batch=", j.Batch.Global), fmt.Sprint("--node=", i),
			fmt.Sprint("--nodes=", s.machines), "--address=" + s.network.IP(i), "--first-address=" + s.network.IP(0), fmt.Sprint("--stretch=", r.Stretch),
		}
		c := rig.Command{
			Name: name, Argv: slices.Concat(s.inGroup(i), s.network.Exec(i), script, args), Env: append(harness.TorchEnv(1), "GLOO_SOCKET_IFNAME=eth0"),
			Log: filepath.Join(s.dir, name+".log"), Stdout: io.Discard,
		}
		if err := s.watch(c.Start()); err != nil {
			return err
		}
	}
	if _, err := s.awaitFile(ctx, "ready"); err != nil {
		return err
	}
	if err := errors.Join(s.limit(), os.WriteFile(filepath.Join(s.dir, "limited"), nil, 0o644)); err != nil {
		return err
	}
	harness.Progress("the window begins")
	text, err := s.awaitFile(ctx, "result.json")
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, r); err != nil {
		return fmt.Errorf("reading the result of speed.py: %w", err)
	}
	return nil
}

// awaitFile returns the content of a file in the machines' directory as soon as it exists.
func (s *machines) awaitFile(ctx context.Context, name string) (text []byte, err error) {
	err = s.await(ctx, func() (bool, error) {
		var err error
		if text, err = os.ReadFile(filepath.Join(s.dir, name)); errors.Is(err, fs.ErrNotExist) {
			return false, nil
		}
		return true, err
	})
	return text, err
}

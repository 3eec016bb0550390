package e2e

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/brake"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/proc"
	"github.com/dlnode/dlnode/train"
)

// Machine a has the job and the secret that it generates. Machines b and c get one command each. Machine a is killed once they have the
// data, b is killed and restarted, and a starts a second job.
func TestMachinesJoinWithOneCommand(t *testing.T) {
	longtest.Only(t)
	spaces, err := proc.NewNamespaces(3)
	if err != nil {
		t.Skip("needs network namespaces: ", err)
	}
	t.Cleanup(func() {
		if err := spaces.Close(); err != nil {
			t.Error(err)
		}
	})
	first := brief()
	second := network{samples: 200, features: 8, units: 8, epochs: 2, global: 96, micro: 8, every: 50}.job("brief")
	want, wantSecond := first.oracle(t), second.oracle(t)
	secondFile := newFleet(t, second).jobFile()
	f := newFleet(t, first)
	f.brake(want)
	on := func(i int, args ...string) *process {
		id := string(rune('a' + i))
		started, err := proc.Start(id, proc.Command{
			Argv: slices.Concat(spaces.Exec(i), []string{program}, args, []string{"--events", "--supervised", "--threads=1", "--no-standby"}),
			Env:  []string{"XDG_CONFIG_HOME=" + f.nodeDir(id), "DLNODE_SECRET=", brake.Variable + "=" + string(f.brakeFile())},
			Log:  filepath.Join(f.dir, id+".log"),
		})
		if err != nil {
			t.Fatal(err)
		}
		f.procs = append(f.procs, &process{Process: started, f: f})
		return f.procs[len(f.procs)-1]
	}
	listen := func(dir, file string) *process {
		return on(0, "run", "--listen", "--expect=3", "--expect-for=60s", "--dir", f.nodeDir(dir), file)
	}
	join := func(i int, id string) *process {
		return on(i, "join", "--stay", "--dir", f.nodeDir(id), "--secret-file", filepath.Join(f.nodeDir("a"), "dlnode", "secret"), spaces.IP(0))
	}
	trains := func(world int) func(proc.Output) bool {
		return func(o proc.Output) bool { return o.Progress.World == world && o.Progress.Step > 0 }
	}
	hasCopy := func(o proc.Output) bool {
		return slices.ContainsFunc(o.Events, func(e train.Event) bool { return strings.Contains(e.Text, "has a copy of all data") })
	}
	ends := func(p *process, want outcome) {
		p.await("the model "+want.model, func(o proc.Output) bool { return o.Result != nil && o.Result.ModelSHA256 == want.model })
	}

	a := listen("a", f.jobFile())
	a.await("its ready line", func(o proc.Output) bool { return o.Ready != nil })
	b, c := join(1, "b"), join(2, "c")
	a.await("a copy of the data", hasCopy)
	a.await("three nodes", trains(3))
	a.kill()
	b.await("two nodes", trains(2))
	b.await("a copy of the data", hasCopy)
	c.await("a copy of the data", hasCopy)
	b.kill()
	<-b.Done()
	b = join(1, "b")
	b.await("node c", trains(2))
	f.release()
	ends(b, want)
	ends(c, want)

	for _, p := range []*process{listen("a2", secondFile), b, c} {
		ends(p, wantSecond)
	}
}

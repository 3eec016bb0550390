package e2e

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// Machine a has the job and the secret that it generates. Machines b and c get one command each. Machine a is killed once they have the
// data, b is killed and restarted, and a starts a second job.
func TestMachinesJoinWithOneCommand(t *testing.T) {
	inParallel(t)
	spaces := newNetwork(t, 3)
	f := newRun(t, brief())
	second := newRun(t, network{samples: 200, features: 8, units: 8, epochs: 2, global: 96, micro: 8, every: 50}.job("brief"))
	f.brake()
	dir := func(id string) string { return filepath.Join(f.dir, id) }
	on := func(i int, args ...string) *process {
		id := "abc"[i : i+1]
		return f.add(rig.Command{
			Name: id, Log: dir(id) + ".log", Env: append(f.environment(), "XDG_CONFIG_HOME="+dir(id), "DLNODE_SECRET="),
			Argv: slices.Concat(spaces.Exec(i), []string{program}, args, []string{"--events", "--supervised", "--threads=1", "--no-standby"}),
		}.Start())
	}
	listen := func(id, file string) *process {
		return on(0, "run", "--listen", "--expect=3", "--expect-for=60s", "--dir", dir(id), file)
	}
	join := func(i int, id string) *process {
		return on(i, "join", "--stay", "--dir", dir(id), "--secret-file", filepath.Join(dir("a"), "dlnode", "secret"), spaces.IP(0))
	}
	hasCopy := hasEvent("this node has a copy of all data")
	ends := func(p *process, want rig.Outcome) {
		p.await("the model "+want.Model, func(o rig.Output) bool { return o.Result != nil && o.Result.ModelSHA256 == want.Model })
	}

	a := listen("a", f.job.file)
	a.ready()
	b, c := join(1, "b"), join(2, "c")
	a.await("its release", hasEvent("the run continues if this machine is turned off"))
	a.awaitWorld(3)
	a.kill()
	b.awaitWorld(2)
	b.await("a copy of the data", hasCopy)
	c.await("a copy of the data", hasCopy)
	b.kill()
	<-b.Done()
	b = join(1, "b")
	b.awaitWorld(2)
	f.release()
	ends(b, f.want)
	ends(c, f.want)

	for _, p := range []*process{listen("a2", second.job.file), b, c} {
		ends(p, second.want)
	}
}

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// office is a fleet on machines that share a secret. Machine 0 is the first one.
type office struct {
	*fleet
	*rig.Network
}

// node starts dlnode run or dlnode join on a machine.
func (o office) node(machine int, id string, through []string, args ...string) *process {
	dir := filepath.Join(o.dir, id)
	return o.add(rig.Command{
		Name: id, Log: dir + ".log", Env: append(o.environment(), "DLNODE_SECRET="+strings.Repeat("s3cret-one", 8)),
		Argv: slices.Concat(through, o.Exec(machine), []string{program}, args, []string{"--events", "--supervised", "--threads=1", "--no-standby", "--dir", dir}),
	}.Start())
}

// command runs dlnode on a machine, and returns its exit code and output.
func (o office) command(machine int, secret string, args ...string) (int, string) {
	argv := slices.Concat(o.Exec(machine), []string{program}, args)
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = append(cmd.Environ(), "DLNODE_SECRET="+strings.Repeat(secret, 8))
	out, _ := cmd.CombinedOutput() // the exit code tells
	return cmd.ProcessState.ExitCode(), string(out)
}

// copies returns the directories in which a joined node has data.
func (o office) copies(id string) []string {
	dirs, _ := filepath.Glob(filepath.Join(o.dir, id, "*", "*", "cached-blocks")) // the pattern is valid
	return dirs
}

func TestARunIsStoppedOnAllMachinesAndResumedByTheFirst(t *testing.T) {
	inParallel(t)
	o := office{newRun(t, brief()), newNetwork(t, 3)}
	o.brake()
	first := func() *process {
		return o.node(0, "a", nil, "run", "--listen", "--expect=2", "--expect-for=60s", "--left-code=75", o.job.file)
	}
	isIdle := func() bool {
		code, out := o.command(1, "s3cret-one", "status", "127.0.0.1")
		return code == 0 && strings.HasPrefix(out, "no run: idle\n")
	}
	stays := o.node(1, "b", nil, "join", "--stay", "--health=:7948", o.IP(0))
	o.until("the status of an idle node", isIdle)
	probe := append(o.Exec(1), "bash", "-c", "</dev/tcp/127.0.0.1/7948")
	output(t, exec.Command(probe[0], probe[1:]...))

	a, leaves := first(), o.node(2, "c", nil, "join", "--left-code=75", o.IP(0))
	a.awaitWorld(3)
	if code, out := o.command(0, "wrong!", "stop", o.IP(0)); code != 4 || !strings.Contains(out, "different secret") {
		t.Errorf("stop with a wrong secret: exit code %d, %s", code, out)
	}
	code, out := o.command(2, "s3cret-one", "stop", o.IP(1))
	if code != 0 || a.exit() != 0 || leaves.exit() != 0 {
		t.Fatalf("stop: exit code %d, %s", code, out)
	}
	step := a.event("stopped").Step
	if strings.Count(out, fmt.Sprintf(": stopped at step %d\n", step)) != 3 || step == 0 || step >= o.want.Step {
		t.Errorf("the first machine has stopped at step %d of %d; stop printed:\n%s", step, o.want.Step, out)
	}
	o.until("an idle node after the stop", isIdle)
	if info, err := os.Stat(o.copies("c")[0]); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the copy of the data: %v, %v", info, err)
	}

	a = first()
	a.awaitWorld(2)
	if got := a.event("view").Step; got != step {
		t.Errorf("resumed at step %d, want %d", got, step)
	}
	o.release()
	a.finish()
	stays.await("the final model", func(out rig.Output) bool { return out.Result != nil && out.Result.ModelSHA256 == o.want.Model })
}

func TestAFailedRunLeavesNoCopyOfTheData(t *testing.T) {
	inParallel(t)
	j := brief()
	j.yaml += "optimizer: {sgd: {learning_rate: 1e30}}\n"
	o := office{newFleet(t, j), newNetwork(t, 2)}
	o.node(0, "a", nil, "run", "--listen", "--min-nodes=2", o.job.file)
	if code := o.node(1, "b", nil, "join", o.IP(0)).exit(); code != 5 || len(o.copies("b")) > 0 {
		t.Errorf("exit code %d, data in %q", code, o.copies("b"))
	}
}

func TestANodeThatSwitchesRunsDeletesTheDataOfTheFirst(t *testing.T) {
	inParallel(t)
	o := office{newRun(t, brief()), newNetwork(t, 2)}
	o.brake()
	o.node(1, "b", nil, "join", "--stay", o.IP(0))
	a := o.node(0, "a", nil, "run", "--listen", o.job.file)
	a.awaitWorld(2)
	first := o.copies("b")
	a.kill()
	o.node(0, "other", nil, "run", "--listen", writeFile(t, o.dir, "other.yaml", o.job.yaml+"clip_norm: 9\n")).awaitWorld(2)
	if second := o.copies("b"); len(first) != 1 || len(second) != 1 || first[0] == second[0] {
		t.Errorf("the node has data in %q, and had them in %q", second, first)
	}
}

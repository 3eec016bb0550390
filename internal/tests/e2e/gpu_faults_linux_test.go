package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// A late fault begins after the check of a card, and within the steps of faultyJob.
const lateGraph = 30

func late(fault string) string { return fmt.Sprint(fault, ":", lateGraph) }

func faultyJob(t *testing.T) job { return tracedJob(t, "cnn/job", 2) }

func TestAGPUWithAWrongBitIsNamedAndExpelled(t *testing.T) {
	needEmulator(t)
	f := newRun(t, faultyJob(t))
	nodes := f.launchEach(rig.Node{}, onCard(), onCards("cuda:1", "ok,"+late("wrong")))
	text := nodes[2].event("expelled").Text
	if !regexp.MustCompile(`node-3 was expelled: .*cuda:1 \(`).MatchString(text) {
		t.Errorf("the node says %q", text)
	}
	nodes[2].kill()
	f.finish()
	if fault, _ := f.fault("node-3"); fault.Text == "" {
		t.Error("the others have no evidence")
	}
}

func TestTheCPUsDecideBetweenTwoGPUs(t *testing.T) {
	needEmulator(t)
	f := newRun(t, faultyJob(t))
	nodes := f.launchEach(onCard(), onCards("cuda:1", "ok,"+late("wrong")))
	if text := nodes[1].event("expelled").Text; !strings.Contains(text, "cuda:1 (") {
		t.Errorf("the node says %q", text)
	}
	nodes[1].kill()
	f.finish()
}

func TestAGPUThatFailsEndsOnlyItsNode(t *testing.T) {
	needEmulator(t)
	for fault, cause := range map[string]string{"gone": "fallen off the bus", "hang": "it hangs"} {
		t.Run(fault, func(t *testing.T) {
			t.Parallel()
			f := newRun(t, faultyJob(t))
			f.halt(f.want.Step - 1) // the node must not end with the run
			card := f.launchEach(rig.Node{}, onCards("cuda", late(fault)))[1]
			card.fails(1, `GPU cuda:0 \(.*`+cause)
			card.saidOnce("^training on cuda:0")
			f.finish()
		})
	}
}

func TestAGPUThatIsUnfitIsRefused(t *testing.T) {
	needEmulator(t)
	f := newRun(t, tracedJob(t, "cnn/job", 1))
	f.startApart("wrong", onCards("cuda", "wrong:1")).fails(2, `\S+ has no usable GPU: GPU cuda:0 `)
	f.startApart("small", onCards("cuda", "bytes:4096")).fails(2, `GPU cuda:0 .*\d.*B.*\d.*B`)
	auto := f.startApart("auto", onCards("auto", "wrong:1"))
	auto.finish()
	auto.saidOnce("^warning: training on the CPU, since .*cuda:0")
}

func TestEachGPUOfAMachineGetsANode(t *testing.T) {
	needEmulator(t)
	f := newRun(t, tracedJob(t, "cnn/job", 1))
	p := f.start("a", onCards("auto", "ok,ok,ok", "--expect-for", "2m"))
	p.finish()
	p.saidOnce("^training on cuda:0", "^a-cuda1: training on cuda:1", "^a-cuda2: training on cuda:2")
	haveComputed(t, filepath.Join(f.dir, "a"), "a", "a-cuda1", "a-cuda2")
}

func TestAMachineOutlastsOneOfItsGPUs(t *testing.T) {
	needEmulator(t)
	for cards, warning := range map[string]string{
		"wrong:1,ok":         `cuda:0 .*this machine continues without cuda:0`,
		late("gone") + ",ok": `cuda:0 .*off the bus; restarting its node \(1 of 3\)`,
		"ok," + late("gone"): `cuda:1 .*off the bus; restarting its node \(1 of 3\)`,
	} {
		t.Run(cards, func(t *testing.T) {
			t.Parallel()
			p := newRun(t, faultyJob(t)).start("a", onCards("cuda", cards, "--expect-for", "2m"))
			p.finish()
			if p.said("^(warning: .*)?"+warning) == nil {
				t.Errorf("the node has not said %q: %q", warning, p.said(""))
			}
		})
	}
}

func TestAnExpelledNodeLeavesItsGPUToASibling(t *testing.T) {
	needEmulator(t)
	f := newFleet(t, tracedJob(t, "cnn/job", 1))
	p := f.start("a", onCards("cuda", late("wrong")+",ok,ok", "--expect-for", "2m"))
	p.await("the sibling", func(o rig.Output) bool { return saidIn(o, "^a-cuda0: training") != nil })
	p.saidOnce("^training on cuda:0", "^training on cuda:1", "^a-cuda0: training on cuda:0")
	if text := p.event("expelled").Text; !strings.Contains(text, "cuda:0") {
		t.Errorf("the node says %q", text)
	}
}

func TestLaunchGivesEachGPUANodeAndRestartsIt(t *testing.T) {
	needEmulator(t)
	f := newRun(t, faultyJob(t))
	cmd := exec.Command(program, "launch", f.job.file, "--dir", filepath.Join(f.dir, "run"), "--http", "off",
		"--device", "cuda")
	out := output(t, cmd, emulated+"ok,"+late("gone"))
	for _, want := range []string{
		"2 nodes on this machine", "node-1: training on cuda:0", "node-2: training on cuda:1",
		"off the bus); restarting it", f.want.Model,
	} {
		if !strings.Contains(out, want) {
			t.Errorf("launch has not said %q:\n%s", want, out)
		}
	}
}

func TestTheTasksOfSlurmDivideTheGPUsOfAHost(t *testing.T) {
	needEmulator(t)
	f := newRun(t, tracedJob(t, "cnn/job", 1))
	cmd := exec.Command("sh", "-c", `exec "$0" "$@" 2>&1`,
		program, "train", f.job.file, "--dir", filepath.Join(f.dir, "run"), "--device", "cuda", "--shared=false")
	out := output(t, cmd, emulated+"ok,ok,ok",
		"SLURM_JOB_ID=1", "SLURM_STEP_NUM_TASKS=2", "SLURM_STEP_TASKS_PER_NODE=2", "SLURM_LOCALID=1")
	if strings.Count(out, "training on cuda:") != 1 || !strings.Contains(out, "training on cuda:1") {
		t.Errorf("the second task has not taken only the second card:\n%s", out)
	}
	if !strings.Contains(out, f.want.Model) {
		t.Errorf("the model is not %s:\n%s", f.want.Model, out)
	}
}

func TestHostsTrainOnTheirGPUs(t *testing.T) {
	if *realCard {
		t.Skip("needs emulated cards")
	}
	s := newSite(t)
	needChild(t)
	path := " PATH=" + filepath.Dir(program) + ":/usr/bin:/bin" // the program of the tests does not contain its child
	s.variables = map[string]string{"a": emulated + "ok,ok" + path, "b": emulated + "ok" + path}
	for _, host := range hostNames {
		s.powerOn(host)
	}
	f := newRun(t, tracedJob(t, "cnn/job", 4))
	c := s.start("train", f.job.file, "--dir", "run", "--hosts", "a,b,c", "--device", "auto", "--no-standby")
	for _, text := range []string{"a: training on cuda:0", "a-cuda1: training on cuda:1", "b: training on cuda:0"} {
		c.says(text)
	}
	c.says("c: training on the CPU, since .*dlnode-card")
	for pid, line := range s.processes("b") {
		if strings.Contains(line, "host keep") {
			killDrivers(t, pid)
		}
	}
	c.says(`(?s)b: [^\n]*cuda:0 [^\n]*disappeared.*b: [^\n]*restarts from its last checkpoint`)
	check(t, s.brake.Release())
	c.exits(0, f.want.Model)
}

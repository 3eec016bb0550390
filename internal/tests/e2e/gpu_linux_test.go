package e2e

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/train"
)

func TestAGPUHasTheBitsOfTheCPU(t *testing.T) {
	forEachTracedJob(t, tracedJobs, 2, func(t *testing.T, f *fleet) {
		p := f.start("card", onCard())
		p.finish()
		p.saidOnce(`^training on cuda:0 \(`)
	})
}

func TestGPUsTrainWithACPUAndOneJoinsAgain(t *testing.T) {
	forEachTracedJob(t, tracedJobs, lastingEpochs(), func(t *testing.T, f *fleet) {
		f.halt(f.want.Step / 2)
		all := []string{"--min-nodes", "3"} // the others wait for the killed node
		nodes := f.launchEach(onCard(all...), onCard(all...), rig.Node{Flags: all})
		nodes[0].awaitWorld(3)
		nodes[0].kill()
		again := nodes[0].restart()
		f.finish()
		again.saidOnce("^training on cuda:0")
		haveComputed(t, f.dir, "node-1", "node-2", "node-3")
	})
}

func TestARunResumesFromAGPUOnTheCPUAndBack(t *testing.T) {
	forEachTracedJob(t, exactJobs, lastingEpochs(), func(t *testing.T, f *fleet) {
		var step uint64
		for i, n := range []rig.Node{onCard(), {}} {
			f.halt(uint64(i+1) * f.want.Step / 3)
			p := f.start("node", n)
			p.await("a further step", func(o rig.Output) bool { return o.Progress.Step > step })
			p.signal(syscall.SIGTERM)
			code, result := p.exit(), p.Output().Result
			if code != 0 || result == nil || result.Finished || result.Checkpoint == "" {
				t.Fatalf("the node has left with %d: %+v", code, result)
			}
			step = result.Step
		}
		check(t, f.brakeFile().Release())
		last := f.start("node", onCard())
		last.finish()
		if steps := last.Output().Result.Phases; steps.Compute == 0 {
			t.Error("the GPU has computed no step after the CPU")
		}
	})
}

func TestAGPURecomputesTheStepsOfACPU(t *testing.T) {
	needGPU(t)
	f := newRun(t, tracedJob(t, "cnn/job", 1))
	f.start("cpu", rig.Node{}).finish()
	dir := filepath.Join(f.dir, "cpu")
	recompute := func(cards string, args ...string) (string, error) {
		n := onCards("cuda", cards)
		cmd := exec.Command(program, append(append(args, "--job", f.job.file), n.Flags...)...)
		cmd.Env = append(cmd.Environ(), n.Env...)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	for _, args := range [][]string{{"replay", "--checkpoint", dir, "--step", "3"}, {"audit", dir}} {
		if out, err := recompute("ok", args...); err != nil {
			t.Errorf("%s: %v\n%s", args[0], err, out)
		}
		if *realCard {
			continue
		}
		if out, err := recompute("gone:1", args...); err == nil || !strings.Contains(out, "cuda:0") {
			t.Errorf("%s does not use the card: %v\n%s", args[0], err, out)
		}
	}
}

func TestTheStatusNamesEachGPU(t *testing.T) {
	needGPU(t)
	f := newFleet(t, tracedJob(t, "cnn/job", 100000))
	nodes := f.launchEach(rig.Node{}, onCard())
	nodes[1].awaitWorld(2)
	addr := nodes[0].ready().GRPC
	var s train.Status
	check(t, json.Unmarshal([]byte(dlnode(t, "status", "--json", addr)), &s))
	for _, m := range s.Members {
		d := m.Device
		if d == nil || (m.Node == "node-2") != (0 < d.UsedBytes && d.UsedBytes < d.TotalBytes) {
			t.Errorf("%s has the device %+v", m.Node, d)
		}
	}
	text := dlnode(t, "status", addr)
	for _, row := range []string{`node-1 +cpu +- +-`, `node-2 +cuda:0 \(.*\) +[\d.]+ \w+ +[\d.]+ \w+`} {
		if !regexp.MustCompile(row).MatchString(text) {
			t.Errorf("the status lacks %q:\n%s", row, text)
		}
	}
}

func TestANodeExitsWhenTheDriverOfItsGPUIsKilled(t *testing.T) {
	needGPU(t)
	f := newRun(t, tracedJob(t, "cnn/job", lastingEpochs()))
	f.halt(f.want.Step / 2)
	p := f.start("card", onCard())
	p.awaitWorld(1)
	killDrivers(t, p.PID())
	check(t, f.brakeFile().Release())
	p.fails(1, `GPU cuda:0 .*disappeared`)
	p.restart().finish()
}

func TestWithoutAGPU(t *testing.T) {
	needGPU(t)
	without := func(device string) rig.Node {
		return rig.Node{Flags: []string{"--device", device}, Env: []string{"CUDA_VISIBLE_DEVICES=-1", emulated}}
	}
	const cause = `\S+ has no usable GPU: .*(driver|glibc).*; `
	f := newRun(t, tracedJob(t, "cnn/job", 1))
	f.startApart("cuda", without("cuda")).fails(2, cause)
	f.startApart("missing", onCards("cuda:99", "ok")).fails(2, "there is no cuda:99, .*CUDA_VISIBLE_DEVICES")
	auto := f.startApart("auto", without("auto"))
	auto.finish()
	auto.saidOnce("^training on the CPU, since " + cause)
}

func TestAJobOfLayersUsesNoGPU(t *testing.T) {
	needGPU(t)
	f := newRun(t, brief())
	f.startApart("cuda", onCards("cuda", "ok")).fails(2, "only on CPUs; .*dlnode.torch or dlnode.keras")
	auto := f.startApart("auto", onCards("auto", "ok"))
	auto.finish()
	auto.saidOnce("^training on the CPU, since a job of layers")
}

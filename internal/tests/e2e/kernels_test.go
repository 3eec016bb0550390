//go:build unix

package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

// wholeJob is a job of package testjobs with another number of epochs. Its training samples and microbatches a step are
// those of the file.
func wholeJob(t *testing.T, name string, epochs, samples, micro int) job {
	t.Helper()
	all := testjobs.Whole()
	i := slices.IndexFunc(all, func(f testjobs.File) bool { return f.Name == name })
	if i < 0 {
		t.Fatalf("there is no job %s", name)
	}
	text := regexp.MustCompile(`(?m)^epochs: .*`).ReplaceAll(all[i].Text, fmt.Appendf(nil, "epochs: %d", epochs))
	return job{name: name, yaml: string(text), samples: samples, micro: micro}
}

// withKernels returns n nodes that take turns with the kernels of this machine.
func withKernels(n int) (nodes []rig.Node) {
	variants := kernel.Variants()
	for i := range n {
		nodes = append(nodes, rig.Node{Env: []string{"DLNODE_CPU=" + variants[i%len(variants)]}})
	}
	return nodes
}

// withThreads gives a node a number of threads, and as many CPUs.
func withThreads(n rig.Node, threads int) rig.Node {
	n.Threads, n.Env = threads, append(n.Env, fmt.Sprint("GOMAXPROCS=", threads))
	return n
}

// trainOn trains a job on some nodes, without faults, and checks the run.
func trainOn(t *testing.T, j job, nodes ...rig.Node) []*process {
	t.Helper()
	f := newRun(t, j)
	all := f.launchEach(nodes...)
	f.finish()
	f.audit()
	return all
}

func TestAnyNumberOfProcessesComputesOneModel(t *testing.T) {
	inParallel(t)
	for _, n := range ifFull([]int{5}, []int{1, 2, 3, 4, 5, 8}) {
		for threads := 1; threads <= ifFull(1, 2); threads++ {
			t.Run(fmt.Sprintf("nodes=%d,GOMAXPROCS=%d", n, threads), func(t *testing.T) {
				trainOn(t, ifFull(brief(), theJob(t)), slices.Repeat([]rig.Node{withThreads(rig.Node{}, threads)}, n)...)
			})
		}
	}
}

// Nodes with different kernels and numbers of threads compute the model that one process computes.
func TestNodesWithDifferentKernelsComputeOneModel(t *testing.T) {
	inParallel(t)
	n := withKernels(3)
	for _, j := range []job{wholeJob(t, "cnn", 10, 88, 5), wholeJob(t, "lstm", 10, 72, 5), wholeJob(t, "int8", 10, 24, 3)} {
		trainOn(t, j, withThreads(n[0], 1), withThreads(n[1], 2), withThreads(n[2], 4))
	}
}

// An emulated processor without fused multiplication and an emulated ARM processor train together with this machine.
func TestOtherProcessorsComputeOneModel(t *testing.T) {
	inParallel(t)
	old, err := exec.LookPath("qemu-x86_64-static")
	arm, failed := exec.LookPath("qemu-aarch64-static")
	if err := errors.Join(err, failed); err != nil || longtest.Raced {
		t.Skipf("no emulator of other processors (Debian's qemu-user-static): %v; or the race detector, which doesn't run there", err)
	}
	onARM := filepath.Join(t.TempDir(), "dlnode")
	output(t, exec.Command("go", "build", "-ldflags=-w", "-o", onARM, "../../../cmd/dlnode"), "GOOS=linux", "GOARCH=arm64", "CGO_ENABLED=0")
	for _, j := range []job{wholeJob(t, "cnn", 1, 88, 5), wholeJob(t, "lstm", 1, 72, 5), wholeJob(t, "int8", 1, 24, 3)} {
		nodes := trainOn(t, j, rig.Node{Through: []string{old, "-cpu", "Nehalem"}}, rig.Node{Through: []string{arm}, Program: onARM}, rig.Node{})
		for i, line := range []string{"kernels: generic: this processor has no AVX2, FMA", "kernels: neon"} {
			if log := nodes[i].log(); !strings.Contains(log, line) {
				t.Errorf("the log of %s does not say %q:\n%s", nodes[i].ID, line, log)
			}
		}
	}
	// Kernels that the CPU does not support are rejected.
	asked := exec.Command(old, "-cpu", "Nehalem", program, "version")
	asked.Env = append(os.Environ(), "DLNODE_CPU=avx2")
	out, err := asked.CombinedOutput()
	if want := `DLNODE_CPU: kernel "avx2" is not available on this CPU, which supports ["generic"], since this processor has no AVX2, FMA`; err == nil || !strings.Contains(string(out), want) {
		t.Errorf("AVX2 on a processor without it: %v, %s", err, out)
	}
}

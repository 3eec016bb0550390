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

// Nodes with different kernels and numbers of threads compute the model that one process computes.
func TestNodesWithDifferentKernelsComputeOneModel(t *testing.T) {
	longtest.Only(t)
	for _, j := range []job{wholeJob(t, "cnn", 20, 88, 5), wholeJob(t, "lstm", 20, 72, 5)} {
		want := j.oracle(t)
		variants := kernel.Variants()
		for n := 1; n <= 3; n++ {
			t.Run(fmt.Sprintf("%s,nodes=%d", j.name, n), func(t *testing.T) {
				f := newFleet(t, j)
				for i := range n {
					threads := 1 << i // 1, 2, 4
					f.start(fmt.Sprintf("node-%d", i+1), options{
						expect: n, threads: threads, gomaxprocs: threads, cpu: variants[(i+n)%len(variants)],
					})
				}
				f.finish(want)
				f.audit(want)
			})
		}
	}
}

// An emulated processor without fused multiplication and an emulated ARM processor train together with this machine.
func TestOtherProcessorsComputeOneModel(t *testing.T) {
	longtest.Only(t)
	old, err := exec.LookPath("qemu-x86_64-static")
	arm, failed := exec.LookPath("qemu-aarch64-static")
	if err := errors.Join(err, failed); err != nil || longtest.Raced {
		t.Skipf("no emulator of other processors (Debian's qemu-user-static): %v; or the race detector, which doesn't run there", err)
	}
	onARM := filepath.Join(t.TempDir(), "dlnode")
	build := exec.Command("go", "build", "-o", onARM, "../cmd/dlnode")
	build.Env = append(os.Environ(), "GOOS=linux", "GOARCH=arm64", "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	machines := [][]string{{old, "-cpu", "Nehalem", program}, {arm, onARM}, nil}
	for _, j := range []job{wholeJob(t, "cnn", 1, 88, 5), wholeJob(t, "lstm", 1, 72, 5)} {
		want := j.oracle(t)
		f := newFleet(t, j)
		for i, m := range machines {
			f.start(fmt.Sprintf("node-%d", i+1), options{expect: len(machines), through: m})
		}
		f.finish(want)
		f.audit(want)
		for node, kernels := range map[string]string{"node-1": "generic: this processor has no AVX2, FMA", "node-2": "neon"} {
			log, err := os.ReadFile(filepath.Join(f.dir, node+".log"))
			if err != nil {
				t.Fatal(err)
			}
			if line := "kernels: " + kernels; !strings.Contains(string(log), line) {
				t.Errorf("the log of %s does not say %q:\n%s", node, line, log)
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

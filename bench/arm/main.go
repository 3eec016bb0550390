// Command arm estimates the speed of the NEON kernels on a machine that has no ARM processor, and prints two tables in Markdown:
//
//   - the share of the peak of fused multiply-adds that the inner loops of the product reach in llvm-mca's models of three cores
//   - the instructions that a training step executes under QEMU, with NEON and with AVX2
//
// Neither is a measurement: the models have no caches, and an instruction count has no latencies. On an ARM processor, run
// "dlnode bench step" and bench/kernels instead. The command needs a C compiler and Debian's packages llvm-22 and qemu-user.
//
//	cd bench && go run ./arm -mca llvm-mca-22
package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

func main() {
	mca := flag.String("mca", "llvm-mca", "this `program`, of LLVM 19 or later, models the pipelines; empty omits the table")
	samples := flag.Int("samples", 32, "samples of a counted step, at most the example's microbatch; 0 omits the table")
	functions := flag.Int("functions", 0, "also list so many functions that execute the most instructions")
	example := flag.String("step", "", "internal: train this `example` for one counted step")
	flag.Parse()
	var err error
	if *example != "" {
		err = trainStep(*example, *samples)
	} else {
		err = report(*mca, *samples, *functions)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "arm:", err)
		os.Exit(1)
	}
}

func report(mca string, samples, functions int) error {
	dir, err := os.MkdirTemp("", "dlnode-arm")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	neon, err := build(dir, "arm64")
	if err != nil {
		return err
	}
	if mca != "" {
		if err := printPipelines(mca, neon); err != nil {
			return err
		}
	}
	if samples == 0 {
		return nil
	}
	avx2, err := build(dir, "amd64")
	if err != nil {
		return err
	}
	plugin := filepath.Join(dir, "count.so")
	if _, err := output(exec.Command("cc", "-O2", "-shared", "-fPIC", "-o", plugin, "arm/plugin/count.c")); err != nil {
		return err
	}
	// Without ERMS, Go clears and copies memory with vectors. QEMU would count every byte of a string instruction.
	haswell := []string{"qemu-x86_64", "-cpu", "Haswell,-erms,check=off", "-plugin", plugin, avx2}
	return printCounts([]string{"qemu-aarch64", "-plugin", plugin, neon}, haswell, samples, functions)
}

// build compiles this command for an architecture, and returns the path of the program.
func build(dir, arch string) (string, error) {
	program := filepath.Join(dir, arch)
	cmd := exec.Command("go", "build", "-o", program, "github.com/dlnode/dlnode/bench/arm")
	cmd.Env = append(os.Environ(), "GOOS=linux", "GOARCH="+arch, "CGO_ENABLED=0")
	_, err := output(cmd)
	return program, err
}

// output runs a command and returns what it prints.
func output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return string(out), nil
}

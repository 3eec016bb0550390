package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/device/devicetest"
	"github.com/dlnode/dlnode/internal/compute/device/gpu"
	"github.com/dlnode/dlnode/internal/compute/ptx"
	"github.com/dlnode/dlnode/internal/compute/ptx/emulator"
	"github.com/dlnode/dlnode/internal/sys/card"
)

var ptxas = flag.String("ptxas", "", "the `path` of NVIDIA's assembler")

func needAssembler(t *testing.T) {
	t.Parallel()
	if *ptxas == "" {
		t.Skip("needs ptxas: run make ptxas")
	}
}

// assemble does not optimize, which would take minutes and reject nothing more.
func assemble(t *testing.T, kernels []string) {
	var module strings.Builder
	module.WriteString(ptx.Header)
	for i, kernel := range kernels {
		module.WriteString(ptx.Entry(fmt.Sprint("k", i), kernel))
	}
	path := filepath.Join(t.TempDir(), "all.ptx")
	if err := os.WriteFile(path, []byte(module.String()), 0o666); err != nil {
		t.Fatal(err)
	}
	for _, arch := range []string{"sm_80", "sm_90"} {
		assembler := exec.CommandContext(t.Context(), *ptxas, "-arch", arch, "-O0", "-o", path+".cubin", path)
		if output, err := assembler.CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %.2000s", arch, err, output)
		}
	}
	t.Log(len(kernels), "kernels")
}

func TestNVIDIAsAssemblerAcceptsTheKernelsOfEachNetwork(t *testing.T) {
	needAssembler(t)
	for _, name := range networks {
		t.Run(name, func(t *testing.T) {
			n, err := openNetwork(t.Context(), name, false)
			if err != nil {
				t.Fatal(err)
			}
			codes, err := n.compile()
			if err := errors.Join(err, n.close()); err != nil {
				t.Fatal(err)
			}
			var kernels []string
			for _, code := range codes {
				kernels = append(kernels, code.Kernels...)
			}
			assemble(t, kernels)
		})
	}
}

// A collector remembers the kernels that a card loads.
type collector struct {
	card.Device
	mutex   sync.Mutex
	kernels []string
}

func (c *collector) Load(module string) (card.Kernel, error) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.kernels = append(c.kernels, strings.TrimPrefix(module, ptx.Module("")))
	return c.Device.Load(module)
}

// These include the sums and the checksum, and every element-wise operation.
func TestNVIDIAsAssemblerAcceptsTheKernelsOfTheSuite(t *testing.T) {
	needAssembler(t)
	const elements, randomFunctions = 8, 40
	c := &collector{Device: new(emulator.Device)}
	cases := devicetest.Chosen(elements)
	for seed := range uint64(randomFunctions) {
		cases = append(cases, devicetest.Random(seed).Case())
	}
	for _, each := range cases {
		if _, err := each.Run(t.Context(), gpu.New(c, gpu.Options{})); err != nil {
			t.Fatal(err)
		}
	}
	assemble(t, c.kernels)
}

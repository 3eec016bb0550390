package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
)

// counts are executed instructions, by function.
type counts map[string]int

func (c counts) total() (sum int) {
	for _, n := range c {
		sum += n
	}
	return sum
}

// printCounts counts a step of each example with two emulated programs.
func printCounts(neon, avx2 []string, samples, functions int) error {
	fmt.Print("Instructions that a training step on one thread executes under QEMU, in millions; no time is measured\n\n")
	fmt.Print("| example | samples | NEON | AVX2 | NEON / AVX2 |\n|---|--:|--:|--:|--:|\n")
	for _, shape := range shapes {
		j, err := exampleJob(shape.Name, samples)
		if err != nil {
			return err
		}
		args := []string{"-step", shape.Name, "-samples", fmt.Sprint(samples)}
		arm, err := count(slices.Concat(neon, args))
		if err != nil {
			return err
		}
		x86, err := count(slices.Concat(avx2, args))
		if err != nil {
			return err
		}
		row := func(name string, arm, x86 int) {
			fmt.Printf("| %s | %d | %.1f | %.1f | %.2f |\n", name, j.Batch.Global, float64(arm)/1e6, float64(x86)/1e6, float64(arm)/float64(x86))
		}
		row(shape.Name, arm.total(), x86.total())
		names := slices.SortedFunc(maps.Keys(arm), func(a, b string) int { return cmp.Compare(arm[b], arm[a]) })
		for _, name := range names[:min(functions, len(names))] {
			row("… "+name, arm[name], x86[name])
		}
	}
	return nil
}

var (
	counted       = regexp.MustCompile(`(?m)^(\d+) (.*)$`)
	variantSuffix = regexp.MustCompile(`(AVX2|NEON)\.abi0$`)
)

// count runs an emulator that has the plugin.
func count(command []string) (counts, error) {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=off", "GODEBUG=asyncpreemptoff=1")
	out, err := output(cmd)
	if err != nil {
		return nil, err
	}
	c := counts{}
	for _, m := range counted.FindAllStringSubmatch(out, -1) {
		c[variantSuffix.ReplaceAllString(path.Base(m[2]), "")] += number(m[1])
	}
	if len(c) == 0 {
		return nil, fmt.Errorf("%s counted no step:\n%s", cmd, out)
	}
	return c, nil
}

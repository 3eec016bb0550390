package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// cores are LLVM's names. It has one model for all of Apple's cores, that of the A7.
var cores = []string{"neoverse-n1", "neoverse-v1", "apple-m1"}

// loops are the inner loops of the largest tile, 6 by 16, by the label at which they begin.
var loops = []struct{ label, what string }{
	{"full6row0", "rows of the left factor are contiguous"},
	{"full6column0", "its columns are contiguous, or it is packed"},
	{"packfull6k", "the right factor is packed meanwhile"},
}

const assemblyFile = "../internal/compute/kernel/neon_arm64.s"

// printPipelines compares the modelled cycles of each loop with those of its fused multiply-adds alone.
func printPipelines(mca, program string) error {
	version, err := output(exec.Command(mca, "--version"))
	if err != nil {
		return err
	}
	m := regexp.MustCompile(`LLVM version (\d+)\S*`).FindStringSubmatch(version)
	if m == nil || number(m[1]) < 19 {
		return fmt.Errorf("%s has no models of the Neoverse cores: set -mca to that of LLVM 19 or later", mca)
	}
	listing, err := output(exec.Command("go", "tool", "objdump", "-gnu", "-s", "productNEON", program))
	if err != nil {
		return err
	}
	fmt.Printf("Share of the FMA peak in the pipeline models of llvm-mca (%s), not measured\n\n", m[0])
	fmt.Printf("| inner loop of the product | instructions | FMAs | %s |\n|---|--:|--:|%s\n", strings.Join(cores, " | "), strings.Repeat("--:|", len(cores)))
	for _, l := range loops {
		code, err := loopAt(l.label, listing)
		if err != nil {
			return err
		}
		fmas := slices.DeleteFunc(slices.Clone(code), func(in string) bool { return !strings.HasPrefix(in, "fmla") })
		fmt.Printf("| %s | %d | %d |", l.what, len(code), len(fmas))
		for _, core := range cores {
			all, err := cycles(mca, core, code)
			if err != nil {
				return err
			}
			peak, err := cycles(mca, core, fmas)
			if err != nil {
				return err
			}
			fmt.Printf(" %.0f %% of %.1f a cycle |", 100*peak/all, float64(len(fmas))/peak)
		}
		fmt.Println()
	}
	fmt.Println()
	return nil
}

var listed = regexp.MustCompile(`(?m)^\s*neon_arm64\.s:(\d+)\s.*// (.*?)\s*$`)

// loopAt returns the machine instructions from a label to the jump back to it, those that a branch may skip included.
func loopAt(label, listing string) ([]string, error) {
	source, err := os.ReadFile(assemblyFile)
	if err != nil {
		return nil, err
	}
	lines := strings.Split(string(source), "\n")
	first, last := 1+slices.Index(lines, label+":"), 1+slices.Index(lines, "\tBNE "+label)
	var code []string
	for _, m := range listed.FindAllStringSubmatch(listing, -1) {
		if line := number(m[1]); first < line && line <= last {
			code = append(code, m[2])
		}
	}
	if first == 0 || len(code) == 0 {
		return nil, fmt.Errorf("%s has no loop at %s", assemblyFile, label)
	}
	return code, nil
}

// cycles returns the modelled cycles of one turn of a loop.
func cycles(mca, core string, code []string) (float64, error) {
	const turns = 500
	cmd := exec.Command(mca, "-mtriple=aarch64", "-mcpu="+core, "-all-views=false", "-summary-view", fmt.Sprint("-iterations=", turns))
	cmd.Stdin = strings.NewReader(strings.Join(code, "\n") + "\n")
	summary, err := output(cmd)
	if err != nil {
		return 0, err
	}
	m := regexp.MustCompile(`Instructions:\s+(\d+)\s+Total Cycles:\s+(\d+)`).FindStringSubmatch(summary)
	if m == nil || number(m[1]) != turns*len(code) {
		return 0, fmt.Errorf("%s did not model all %d instructions:\n%s", cmd, len(code), summary)
	}
	return float64(number(m[2])) / turns, nil
}

// number returns the value of digits that a pattern has matched.
func number(digits string) int {
	n, _ := strconv.Atoi(digits)
	return n
}

package main

import (
	_ "embed"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

//go:embed installed.py
var installedScript string

// printPrograms writes the table of docs/reference/comparison.md: a line for each program, with its speed in each row, and its
// memory and its start in the last one. sizes has the installed bytes by the side's script.
func printPrograms(w io.Writer, rows []*row, sizes map[string]int64, where string) {
	if len(rows) == 0 {
		return
	}
	last := rows[len(rows)-1]
	fmt.Fprintf(w, "%s. Samples a second; memory and first step are those of the %s.\n\n", where, last.name())
	head := []string{"program"}
	for _, r := range rows {
		head = append(head, r.name())
	}
	printHead(w, append(head, "memory", "first step", "installed")...)
	for i, name := range append([]string{"dlnode"}, names(rows)...) {
		cells := []string{name}
		for _, r := range rows {
			cells = append(cells, r.side(i).of(func(s *side) string { return samples(median(s.rates)) }))
		}
		s := last.side(i)
		cells = append(cells, s.of(func(s *side) string { return megabytes(s.peak) + " MB" }))
		cells = append(cells, s.of(func(s *side) string { return fmt.Sprintf("%.2g s", median(s.firsts)) }))
		printCells(w, append(cells, megabytes(sizes[s.script])+" MB"))
	}
}

// side returns dlnode for 0, and then the peers.
func (r *row) side(i int) *side {
	if i == 0 {
		return r.ours
	}
	return r.peers[i-1]
}

// installed returns the bytes on the disk of dlnode, under "", and of each script's packages with all that they
// need, but without Python.
func (c *config) installed() (map[string]int64, error) {
	size, err := sizeOfDlnode()
	if err != nil {
		return nil, fmt.Errorf("building dlnode: %w", err)
	}
	sizes := map[string]int64{"": size}
	for _, p := range c.row(&nets[0], 1, 1).peers {
		out, err := exec.Command(p.python, append([]string{"-c", installedScript}, packages[p.script]...)...).Output()
		if err == nil {
			_, err = fmt.Sscan(string(out), &size)
		}
		if err != nil {
			return nil, fmt.Errorf("the packages of %s: %w", p.python, err)
		}
		sizes[p.script] = size
	}
	return sizes, nil
}

// packages are what the scripts need from PyPI.
var packages = map[string][]string{torchScript: {"torch"}, jaxScript: {"jax", "optax"}, kerasScript: {"tensorflow"}}

// sizeOfDlnode builds the program as `make build` does, without its version.
func sizeOfDlnode() (int64, error) {
	dir, err := os.MkdirTemp("", "bench-training-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	module, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/dlnode/dlnode").Output()
	if err != nil {
		return 0, err
	}
	program := filepath.Join(dir, "dlnode")
	build := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", program, "./cmd/dlnode")
	build.Dir = strings.TrimSpace(string(module)) // whose go.sum knows all that it needs
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("%w: %s", err, strings.TrimSpace(string(out)))
	}
	info, err := os.Stat(program)
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

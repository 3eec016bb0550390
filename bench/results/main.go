// Command results measures the speed tables of docs/results.md on this machine, and writes them into that page.
//
//	cd bench && sudo go run ./results -python PYTHON    # an interpreter with torch, torchvision, torchft, transformers, peft, jax and optax
//
// That takes about an hour. The output of each benchmark is kept in the directory of -dir, and a benchmark whose output is there is
// not run again: so the command resumes after an interruption. Delete a file to repeat its measurement.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
)

func main() {
	r := &runner{}
	flag.StringVar(&r.dir, "dir", "results/out", "`directory` for the output of the benchmarks")
	flag.StringVar(&r.python, "python", "python3", "`interpreter` with torch, torchvision, torchft, transformers, peft, jax and optax")
	page := flag.String("page", "../docs/results.md", "Markdown `file` that gets the tables")
	only := flag.String("tables", "", "write only the tables whose name matches this `regexp`")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	r.ctx = ctx
	if err := r.write(*page, *only); err != nil {
		fmt.Fprintln(os.Stderr, "results:", err)
		os.Exit(1)
	}
}

// runner runs benchmarks and reads their output. After the first error it runs nothing more.
type runner struct {
	ctx         context.Context
	dir, python string
	err         error
}

// write measures tables one after the other, and saves the page after each.
func (r *runner) write(page, only string) error {
	selected, err := regexp.Compile(only)
	if err != nil {
		return fmt.Errorf("-tables: %w", err)
	}
	if err := os.MkdirAll(r.dir, 0o755); err != nil {
		return err
	}
	for _, t := range tables {
		if !selected.MatchString(t.name) {
			continue
		}
		measured := t.measure(r)
		if r.err != nil {
			return fmt.Errorf("table %s: %w", t.name, r.err)
		}
		text, err := os.ReadFile(page)
		if err != nil {
			return err
		}
		changed, err := replaceTable(string(text), t.name, measured)
		if err != nil {
			return fmt.Errorf("%s: %w", page, err)
		}
		if err := os.WriteFile(page, []byte(changed), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// output returns what a go command prints. It runs the command unless an earlier run has stored that under the same name.
func (r *runner) output(name string, args ...string) string {
	if r.err != nil {
		return ""
	}
	path := filepath.Join(r.dir, name+".txt")
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		fmt.Fprintf(os.Stderr, "%s: go %s\n", name, strings.Join(args, " "))
		var out bytes.Buffer
		cmd := exec.CommandContext(r.ctx, "go", args...)
		cmd.Env = append(os.Environ(), "DLNODE_LONG_TESTS=1") // some benchmarks are long tests
		cmd.Stdout, cmd.Stderr = &out, os.Stderr
		cmd.Cancel = func() error { return nil } // the benchmark gets the interrupt too, and removes its namespaces and cgroups
		if err = cmd.Run(); err != nil {
			err = fmt.Errorf("%s: %w\n%s", name, err, &out)
		} else if err = os.WriteFile(path+".new", out.Bytes(), 0o644); err == nil {
			text, err = out.Bytes(), os.Rename(path+".new", path)
		}
	}
	r.err = err
	return string(text)
}

// program builds dlnode and returns its path.
func (r *runner) program() string {
	path, err := filepath.Abs(filepath.Join(r.dir, "dlnode"))
	if err != nil {
		r.fail("%w", err)
	} else if out, err := exec.CommandContext(r.ctx, "go", "build", "-C", "..", "-o", path, "./cmd/dlnode").CombinedOutput(); err != nil {
		r.fail("building dlnode: %w\n%s", err, out)
	}
	return path
}

// find returns the groups of the first match of a pattern in an output.
func (r *runner) find(output, pattern string) []string {
	re := regexp.MustCompile(pattern)
	if m := re.FindStringSubmatch(output); m != nil {
		return m[1:]
	}
	r.fail("no line matches %q in:\n%s", pattern, output)
	return make([]string, re.NumSubexp())
}

func (r *runner) fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf(format, args...)
	}
}

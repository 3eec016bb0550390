// Package results measures the speed tables of the manual on this machine, and writes them into its pages.
//
// Each benchmark runs in a new process of this program, so that none inherits the memory of another. Its result is kept as JSON, and a
// benchmark whose result exists is not run again: so the command resumes after an interruption.
package results

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/bench/internal/table"
)

// Command writes the tables.
var Command = harness.Command[harness.None]{
	Name: "results", Summary: "measure the speed tables of the manual and write them into its pages (needs root and over an hour)",
	Flags: func(flags *flag.FlagSet) harness.Measure[harness.None] {
		r := &runner{}
		flags.StringVar(&r.dir, "dir", "results/out", "`directory` for the results of the benchmarks; delete a file to repeat its measurement")
		flags.StringVar(&r.python, "python", "python3", "`interpreter` with torch, torchvision, torchft, transformers, peft, jax and optax")
		docs := flags.String("docs", "../docs", "`directory` of the pages that get the tables")
		only := harness.Pattern(flags, "tables", "write only the tables whose name matches this `regexp`")
		return func(ctx context.Context, _ *harness.Env) (harness.None, error) {
			return harness.None{}, r.write(ctx, *docs, only)
		}
	},
}

// runner runs benchmarks.
type runner struct{ dir, python string }

// write measures tables one after the other, and saves each in its page below the directory docs.
func (r *runner) write(ctx context.Context, docs string, only *regexp.Regexp) error {
	if err := os.MkdirAll(r.dir, 0o755); err != nil {
		return err
	}
	for _, t := range r.tables() {
		if !only.MatchString(t.name) {
			continue
		}
		measured, err := t.measure(ctx)
		if err != nil {
			return fmt.Errorf("table %s: %w", t.name, err)
		}
		page := filepath.Join(docs, t.page)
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

// measure returns the result of a command. It runs the command unless an earlier run has stored a result under the same name.
func measure[R harness.Result](ctx context.Context, r *runner, name string, c harness.Command[R], args ...string) (result R, err error) {
	path := filepath.Join(r.dir, name+".json")
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		harness.Progress("%s: %s %s", name, c.Name, strings.Join(args, " "))
		cmd := exec.CommandContext(ctx, "/proc/self/exe", append([]string{c.Name, "-json", path}, args...)...)
		cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
		cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // so that it removes its namespaces and cgroups
		if err := cmd.Run(); err != nil {
			return result, fmt.Errorf("%s: %w", c.Name, err)
		}
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return result, err
	}
	if err := json.Unmarshal(text, &result); err != nil {
		return result, fmt.Errorf("%s: %w", path, err)
	}
	return result, nil
}

// replaceTable returns a page with another table between the comments "table NAME" and "end".
func replaceTable(page, name string, t *table.Table) (string, error) {
	begin, end := "<!-- table "+name+" -->\n", "<!-- end -->"
	before, rest, begins := strings.Cut(page, begin)
	old, after, ends := strings.Cut(rest, end)
	switch {
	case !begins || !ends || strings.Contains(old, "<!--"):
		return "", fmt.Errorf("no place for table %s: want %s and then %s", name, strings.TrimSpace(begin), end)
	case len(t.Rows) == 0:
		return "", fmt.Errorf("table %s has no rows", name)
	}
	return before + begin + t.String() + end + after, nil
}

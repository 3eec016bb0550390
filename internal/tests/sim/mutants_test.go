package sim

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"go/format"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// The go command's -overlay flag compiles a mutant: one file is replaced by an edited copy, and the source stays as it is.
//
//	file ── edits ──► overlay.json ── go test -c ──► sim.test ── TestSeeds ──► FOUND seed=17 checker=…
//
// With -stop, TestSeeds runs seeds 0, 1, 2, … and exits with 1 at the first that fails, after a line
//
//	FOUND seed=<n> checker=<check> <text>
//
// The seed that found the mutant last time, from testdata/mutants.txt, is tried before these; -update updates that file. A mutant of
// directedTests runs that test instead, which prints the same line.
//
// A panic or hang of the test binary does not count: a check must report what is wrong.

var (
	allMutants   = flag.Bool("mutants", false, "test that every injected bug is found; takes minutes, so add -timeout 0")
	oneMutant    = flag.String("mutant", "", "test only the bug of this name")
	mutantsTable = flag.String("mutants-out", "", "write the results to this file")
)

const (
	mutantSeeds = 1000            // within which a bug must be found
	mutantLimit = 5 * time.Minute // for all seeds, without the build
)

// moduleRoot is the directory of go.mod, relative to this package.
const moduleRoot = "../../.."

// Only make mutants checks that they also compile.
func TestMutantsApply(t *testing.T) {
	for _, m := range mutants {
		t.Run(m.name, func(t *testing.T) {
			src, err := m.source()
			if err != nil {
				t.Fatal(err)
			}
			if _, err := parser.ParseFile(token.NewFileSet(), m.file, src, parser.SkipObjectResolution); err != nil {
				t.Fatal(err)
			}
			if tidy, err := format.Source(src); err != nil || !bytes.Equal(tidy, src) {
				t.Errorf("%s with the bug is not formatted (%v)", m.file, err)
			}
		})
	}
}

// source returns the edited file.
func (m mutant) source() ([]byte, error) {
	if strings.HasSuffix(m.file, "_test.go") {
		return nil, fmt.Errorf("%s is a test", m.file)
	}
	b, err := os.ReadFile(filepath.Join(moduleRoot, filepath.FromSlash(m.file)))
	if err != nil {
		return nil, err
	}
	src := string(b)
	for _, e := range m.edits {
		if n := strings.Count(src, e.old); n != 1 {
			return nil, fmt.Errorf("%s has this text %d times, want once:\n%s", m.file, n, e.old)
		}
		src = strings.Replace(src, e.old, e.new, 1)
	}
	if src == string(b) {
		return nil, fmt.Errorf("%s: the edits change nothing", m.file)
	}
	return []byte(src), nil
}

func TestMutantsAreFound(t *testing.T) {
	seeds := readMutantSeeds(t)
	table := "| mutant | seed | check | failure |\n|---|---:|---|---|\n"
	for _, m := range chooseMutants(t) {
		t.Run(m.name, func(t *testing.T) {
			f, err := m.detect(t, seeds[m.name])
			if err != nil {
				table += fmt.Sprintf("| `%s` | | | **not found** |\n", m.name)
				t.Fatal(err)
			}
			if directedTests[m.name] == "" {
				seeds[m.name] = f.seed
			}
			table += fmt.Sprintf("| `%s` | %d | %s | %s |\n", m.name, f.seed, f.checker, strings.ReplaceAll(f.text, "|", `\|`))
		})
	}
	fmt.Print("\n" + table)
	if *mutantsTable != "" {
		writeFile(t, *mutantsTable, table)
	}
	if *update {
		lines := ""
		for _, name := range slices.Sorted(maps.Keys(seeds)) {
			lines += fmt.Sprintln(name, seeds[name])
		}
		writeFile(t, mutantSeedsFile, lines)
	}
}

// chooseMutants returns the mutants that the flags select.
func chooseMutants(t *testing.T) []mutant {
	t.Helper()
	if *oneMutant != "" {
		i := slices.IndexFunc(mutants, func(m mutant) bool { return m.name == *oneMutant })
		if i < 0 {
			t.Fatalf("-mutant %s: mutants_table_test.go has no such name", *oneMutant)
		}
		return mutants[i : i+1]
	}
	if !*allMutants {
		t.Skip("takes minutes: use -mutants -timeout 0, or -mutant NAME")
	}
	if _, limited := t.Deadline(); limited {
		t.Fatalf("%d bugs may take longer than the time limit of the test: use -timeout 0", len(mutants))
	}
	return mutants
}

// finding is the failure that the simulator reports.
type finding struct {
	seed    int
	checker string
	text    string
}

const mutantSeedsFile = "testdata/mutants.txt"

// readMutantSeeds returns the seed that found each mutant last time.
func readMutantSeeds(t *testing.T) map[string]int {
	b := readFile(t, mutantSeedsFile)
	seeds := map[string]int{}
	for line := range strings.Lines(b) {
		var name string
		var seed int
		if _, err := fmt.Sscan(line, &name, &seed); err != nil || seed >= mutantSeeds {
			t.Fatalf("%s: %q is not a name and a seed below %d: %v", mutantSeedsFile, line, mutantSeeds, err)
		}
		seeds[name] = seed
	}
	return seeds
}

// detect builds the simulator with the bug, and runs it with the likely seed and then with all. The error says why the bug was not found.
func (m mutant) detect(t *testing.T, likely int) (finding, error) {
	bin, err := m.build(t)
	if err != nil {
		return finding{}, err
	}
	if test := directedTests[m.name]; test != "" {
		return search(t, bin, test)
	}
	f, err := search(t, bin, "TestSeeds", "-from", strconv.Itoa(likely), "-seeds", "1")
	if err != nil {
		f, err = search(t, bin, "TestSeeds", "-seeds", strconv.Itoa(mutantSeeds))
	}
	if err != nil {
		return finding{}, err
	}
	return f, f.replays(t, bin)
}

// search runs a test of a simulator until a check fails.
func search(t *testing.T, bin, test string, flags ...string) (finding, error) {
	ctx, cancel := context.WithTimeout(t.Context(), mutantLimit)
	defer cancel()
	c := exec.CommandContext(ctx, bin, append(flags, "-test.run", "^"+test+"$", "-test.timeout", "0", "-stop")...)
	c.WaitDelay = time.Second
	c.Env = append(c.Environ(), longtest.Variable+"=1") // a short run has too few seeds for some bugs
	out, ended := c.CombinedOutput()
	if l := foundLine.FindSubmatch(out); l != nil {
		seed, err := strconv.Atoi(string(l[1]))
		return finding{seed, string(l[2]), string(l[3])}, err
	}
	output := tail(strings.Split(string(out), "\n"), 40)
	switch {
	case ctx.Err() != nil:
		return finding{}, fmt.Errorf("not found within %s\n%s", mutantLimit, output)
	case ended != nil:
		return finding{}, fmt.Errorf("the simulator exited with %v, but no check failed\n%s", ended, output)
	}
	return finding{}, fmt.Errorf("not found by %s %s\n%s", test, strings.Join(flags, " "), output)
}

// replays runs the seed three times and requires identical traces. For a single mutant, it prints the trace.
func (f finding) replays(t *testing.T, bin string) error {
	var first []byte
	for i := range 3 {
		out, err := exec.CommandContext(t.Context(), bin, "-test.run", "^TestSeeds$", "-seed", strconv.Itoa(f.seed)).Output()
		if ended := (*exec.ExitError)(nil); !errors.As(err, &ended) {
			return fmt.Errorf("replaying seed %d: expected a failure, got %v", f.seed, err)
		}
		played, _, _ := bytes.Cut(out, []byte("\ntrace: "))
		switch {
		case i == 0:
			first = played
		case !bytes.Equal(played, first):
			return fmt.Errorf("replaying seed %d gives a different trace", f.seed)
		}
	}
	if *oneMutant != "" {
		fmt.Printf("%s\nthree identical traces: %d lines, SHA-256 %x\n", first, bytes.Count(first, []byte("\n"))+1, sha256.Sum256(first))
	}
	return nil
}

// build compiles the simulator with the bug.
func (m mutant) build(t *testing.T) (bin string, err error) {
	dir := t.TempDir()
	bin = filepath.Join(dir, "sim.test")
	overlay, err := m.overlay(dir)
	if err != nil {
		return "", err
	}
	out, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlay, "-o", bin, ".").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("the mutant does not compile: %w\n%s", err, out)
	}
	return bin, nil
}

// overlay writes the edited file and the overlay file for the go command. To save compile time, it hides all tests but those of
// seeds_test.go, unless the mutant needs a directed one.
func (m mutant) overlay(dir string) (path string, err error) {
	src, err := m.source()
	if err != nil {
		return "", err
	}
	original, err := filepath.Abs(filepath.Join(moduleRoot, filepath.FromSlash(m.file)))
	if err != nil {
		return "", err
	}
	edited, path := filepath.Join(dir, "edited.go"), filepath.Join(dir, "overlay.json")
	tests, err := filepath.Glob("*_test.go")
	if err != nil {
		return "", err
	}
	replace := map[string]string{original: edited}
	for _, name := range tests {
		if name != "seeds_test.go" && directedTests[m.name] == "" {
			replace[name] = ""
		}
	}
	b, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	if err != nil {
		return "", err
	}
	return path, errors.Join(os.WriteFile(edited, src, 0o644), os.WriteFile(path, b, 0o644))
}

// foundLine is the line that exitIfFound prints.
var foundLine = regexp.MustCompile(`(?m)^FOUND seed=(\d+) checker=(\S+) (.*?)\r?$`)

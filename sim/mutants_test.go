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
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// The go command's -overlay flag compiles a mutant: one file is replaced by an edited copy, and the source stays as it is.
//
//	file ── edits ──► overlay.json ── go test -c ──► sim.test ── TestSeeds ──► FOUND seed=17 checker=…
//
// With -stop, TestSeeds runs seeds 0, 1, 2, … and exits with 1 at the first that fails, after a line
//
//	FOUND seed=<n> checker=<check> <text>
//
// A panic or hang of the test binary does not count: a check must report what is wrong.

var (
	allMutants   = flag.Bool("mutants", false, "test that every bug of mutants.md is found; takes half an hour, so add -timeout 0")
	oneMutant    = flag.String("mutant", "", "test only the bug of this name")
	mutantsTable = flag.String("mutants-out", "", "write the results to this file")
)

const (
	mutantSeeds = 1000            // within which a bug must be found
	mutantLimit = 5 * time.Minute // for all seeds, without the build
)

// moduleRoot is the directory of go.mod, relative to this package.
const moduleRoot = ".."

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

// mutantRow is a row of mutants.md.
var mutantRow = regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\|")

func TestEveryMutantIsDocumented(t *testing.T) {
	b, err := os.ReadFile("mutants.md")
	if err != nil {
		t.Fatal(err)
	}
	var listed, planted []string
	for _, row := range mutantRow.FindAllSubmatch(b, -1) {
		listed = append(listed, string(row[1]))
	}
	for _, m := range mutants {
		planted = append(planted, m.name)
	}
	if !slices.Equal(listed, planted) {
		t.Errorf("mutants.md has\n\t%s\nmutants_table_test.go has\n\t%s", strings.Join(listed, "\n\t"), strings.Join(planted, "\n\t"))
	}
}

func TestMutantsAreFound(t *testing.T) {
	chosen := chooseMutants(t)
	var table strings.Builder
	table.WriteString("| mutant | seeds | check | failure |\n|---|---:|---|---|\n")
	for _, m := range chosen {
		t.Run(m.name, func(t *testing.T) {
			f, err := m.detect(t)
			if err != nil {
				t.Error(err)
				f = finding{text: "**not found**"}
			}
			table.WriteString(f.row(m))
		})
	}
	fmt.Print("\n" + table.String())
	if *mutantsTable != "" {
		if err := os.WriteFile(*mutantsTable, []byte(table.String()), 0o644); err != nil {
			t.Error(err)
		}
	}
}

// chooseMutants returns the mutants that the flags select.
func chooseMutants(t *testing.T) []mutant {
	t.Helper()
	if *oneMutant != "" {
		i := slices.IndexFunc(mutants, func(m mutant) bool { return m.name == *oneMutant })
		if i < 0 {
			t.Fatalf("-mutant %s: mutants.md has no such name", *oneMutant)
		}
		return mutants[i : i+1]
	}
	if !*allMutants {
		t.Skip("takes half an hour: use -mutants -timeout 0, or -mutant NAME")
	}
	if _, limited := t.Deadline(); limited {
		t.Fatalf("%d bugs may take longer than the time limit of the test: use -timeout 0", len(mutants))
	}
	return mutants
}

// finding is the failure that the simulator reports.
type finding struct {
	seeds   int // run until then
	checker string
	text    string
}

func (f finding) row(m mutant) string {
	seeds := ""
	if f.checker != "" {
		seeds = strconv.Itoa(f.seeds)
	}
	return fmt.Sprintf("| `%s` | %s | %s | %s |\n", m.name, seeds, f.checker, strings.ReplaceAll(f.text, "|", `\|`))
}

// detect builds the simulator with the bug and runs it. The error says why the bug was not found.
func (m mutant) detect(t *testing.T) (finding, error) {
	bin, err := m.build(t)
	if err != nil {
		return finding{}, err
	}
	ctx, cancel := context.WithTimeout(t.Context(), mutantLimit)
	defer cancel()
	var stdout, stderr bytes.Buffer
	c := exec.CommandContext(ctx, bin, "-test.run", "^TestSeeds$", "-test.timeout", "0", "-seeds", strconv.Itoa(mutantSeeds), "-stop")
	c.Stdout, c.Stderr, c.WaitDelay = &stdout, &stderr, time.Second
	ended := c.Run()
	if f, ok := parseFinding(stdout.Bytes()); ok {
		return f, f.replays(t, bin)
	}
	output := lastLines(stdout.String() + stderr.String())
	switch {
	case ctx.Err() != nil:
		return finding{}, fmt.Errorf("not found within %s\n%s", mutantLimit, output)
	case ended != nil:
		return finding{}, fmt.Errorf("the simulator exited with %v, but no check failed\n%s", ended, output)
	}
	return finding{}, fmt.Errorf("not found in %d seeds\n%s", mutantSeeds, output)
}

// replays runs the seed three times and requires identical traces. For a single mutant, it prints the trace.
func (f finding) replays(t *testing.T, bin string) error {
	var first []byte
	for i := range 3 {
		out, err := exec.CommandContext(t.Context(), bin, "-test.run", "^TestSeeds$", "-seed", strconv.Itoa(f.seeds-1)).Output()
		if ended := (*exec.ExitError)(nil); !errors.As(err, &ended) {
			return fmt.Errorf("replaying seed %d: expected a failure, got %v", f.seeds-1, err)
		}
		played, _, _ := bytes.Cut(out, []byte("\ntrace: "))
		switch {
		case i == 0:
			first = played
		case !bytes.Equal(played, first):
			return fmt.Errorf("replaying seed %d gives a different trace", f.seeds-1)
		}
	}
	if *oneMutant != "" {
		fmt.Printf("%s\nthree identical traces: %d lines, SHA-256 %x\n", first, bytes.Count(first, []byte("\n"))+1, sha256.Sum256(first))
	}
	return nil
}

// build compiles this package's tests with the bug.
func (m mutant) build(t *testing.T) (bin string, err error) {
	dir := t.TempDir()
	bin = filepath.Join(dir, "sim.test")
	overlay, err := m.overlay(dir)
	if err != nil {
		return "", err
	}
	out, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-overlay", overlay, "-o", bin, ".").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("the mutant does not compile: %w\n%s", err, lastLines(string(out)))
	}
	return bin, nil
}

// overlay writes the edited file and the overlay file for the go command.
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
	b, err := json.Marshal(map[string]map[string]string{"Replace": {original: edited}})
	if err != nil {
		return "", err
	}
	return path, errors.Join(os.WriteFile(edited, src, 0o644), os.WriteFile(path, b, 0o644))
}

// foundLine is the line that TestSeeds prints with -stop.
var foundLine = regexp.MustCompile(`(?m)^FOUND seed=(\d+) checker=(\S+) (.*?)\r?$`)

func parseFinding(stdout []byte) (finding, bool) {
	l := foundLine.FindSubmatch(stdout)
	if l == nil {
		return finding{}, false
	}
	seed, err := strconv.Atoi(string(l[1]))
	return finding{seed + 1, string(l[2]), string(l[3])}, err == nil
}

// lastLines returns the end of a program's output.
func lastLines(output string) string {
	const lines = 40
	all := strings.Split(strings.TrimSpace(output), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

func TestTheLineOfAFindingIsParsed(t *testing.T) {
	for output, want := range map[string]finding{
		"seed 3\nFOUND seed=16 checker=bits node-2 ends with other bits\nFAIL\n": {17, "bits", "node-2 ends with other bits"},
		"FOUND seed=0 checker=hang nothing moved for 60 s":                       {1, "hang", "nothing moved for 60 s"},
		"PASS\n":                         {},
		"not FOUND seed=1 checker=x y\n": {},
	} {
		if got, ok := parseFinding([]byte(output)); got != want || ok != (want != finding{}) {
			t.Errorf("%q is parsed as %+v, want %+v", output, got, want)
		}
	}
}

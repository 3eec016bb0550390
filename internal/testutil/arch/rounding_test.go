package arch

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// fusingTargets are the settings of the environment for which Go's compiler fuses x*y + z, each with the suffix of the files that
// are checked for it. Plain amd64 has no such instruction, and v3 fuses nothing that arm64 doesn't.
var fusingTargets = map[string]string{"GOARCH=arm64": ".go", "GOARCH=amd64 GOAMD64=v3": "_amd64.go"}

// inexact lists the folders whose floating-point results decide no bit of a sample, a model or a prediction. All other packages are
// checked, so a new one is checked by default.
var inexact = []string{
	"allreduce/rpc", "checkpoint/mirror", "cluster", "internal/net", "internal/node", // timeouts and cost models
	"cmd", "internal/launch", "observe", "internal/observe", // progress displays and plots
	"train", "tune/search", // they only call the engine, and report its progress
	"internal/tests", "internal/testutil", // tests
}

// exactPackages returns the packages outside of inexact that have a file whose name ends with suffix.
func exactPackages(all []source, suffix string) (packages []string) {
	for _, s := range all {
		exempt := slices.ContainsFunc(inexact, func(folder string) bool { return within(s.dir(), folder) })
		if !exempt && !s.test && strings.HasSuffix(s.path, suffix) {
			packages = append(packages, "./"+s.dir())
		}
	}
	slices.Sort(packages)
	return slices.Compact(packages)
}

// fused matches a line of the compiler's assembly listing that rounds a product and a sum once. Assembly files are not in
// the listing.
var fused = regexp.MustCompile(`\(([^()]+\.go):(\d+)\)\t(V?FN?M(?:ADD|SUB)[0-9]*[SDP]+|VFML[AS])\t`)

// unintended compiles packages of the module in dir for a target and returns every fused instruction whose source line doesn't
// call math.FMA.
func unintended(dir, module, target string, packages ...string) ([]string, error) {
	cmd := exec.Command("go", append([]string{"build", "-trimpath", "-gcflags=-S -dwarf=false"}, packages...)...)
	cmd.Dir = dir
	cmd.Env = environment(target)
	listing, err := cmd.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w\n%s", target, cmd, err, listing)
	}
	if !bytes.Contains(listing, []byte("STEXT")) {
		return nil, fmt.Errorf("%s %s: no assembly in %d bytes of output", target, cmd, len(listing))
	}
	return findFused(listing, dir, module)
}

// findFused reads a listing in which the names of files begin with their module.
func findFused(listing []byte, dir, module string) (bad []string, err error) {
	for text := range bytes.Lines(listing) {
		if !bytes.Contains(text, []byte("FM")) && !bytes.Contains(text, []byte("FNM")) {
			continue // the pattern is slow, and the listing has millions of lines
		}
		m := fused.FindSubmatch(text)
		if m == nil {
			continue
		}
		file, instruction := string(m[1]), m[3]
		number, _ := strconv.Atoi(string(m[2]))
		if !strings.HasPrefix(file, module+"/") {
			return nil, fmt.Errorf("%s is no file of %s", file, module)
		}
		line, err := sourceLine(filepath.Join(dir, file[len(module):]), number)
		if err != nil {
			return nil, err
		}
		if !strings.Contains(line, "math.FMA(") {
			bad = append(bad, fmt.Sprintf("%s:%d: compiled to %s: %s", file, number, instruction, strings.TrimSpace(line)))
		}
	}
	return bad, nil
}

func sourceLine(file string, number int) (string, error) {
	src, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	lines := strings.Split(string(src), "\n")
	if number < 1 || number > len(lines) {
		return "", fmt.Errorf("%s has no line %d", file, number)
	}
	return lines[number-1], nil
}

func TestNoCompilerFusesWhatIsWrittenApart(t *testing.T) {
	longtest.Only(t) // compiles the packages
	for target, suffix := range fusingTargets {
		t.Run(target, func(t *testing.T) {
			bad, err := unintended(root, module, target, exactPackages(sources(t), suffix)...)
			if err != nil {
				t.Fatal(err)
			}
			report(t, bad)
		})
	}
}

func TestANewPackageIsCheckedForFusion(t *testing.T) {
	all := []source{{path: "novel/a.go"}, {path: "novel/b.go"}, {path: "internal/net/view/a.go"}, {path: "tests/a_test.go", test: true}}
	if got := exactPackages(all, ".go"); !slices.Equal(got, []string{"./novel"}) {
		t.Errorf("the checked packages are %q, want ./novel", got)
	}
}

func TestFusedInstructionsAreFound(t *testing.T) {
	longtest.Only(t) // compiles the package math for both targets
	const program = `package p

import "math"

func Unintended(x, y, z float32) float32 { return x*y + z }
func Separate(x, y, z float32) float32 { return float32(x*y) + z }
func Intended(x, y, z float64) float64 { return math.FMA(x, y, z) }
`
	dir := t.TempDir()
	for name, content := range map[string]string{"go.mod": "module p\n\ngo 1.27\n", "p.go": program} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for target := range fusingTargets {
		bad, err := unintended(dir, "p", target, ".")
		if err != nil {
			t.Fatal(err)
		}
		if len(bad) != 1 || !strings.Contains(bad[0], "p/p.go:5:") {
			t.Errorf("%s: problems %q, want one, in line 5", target, bad)
		}
	}
}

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

// fusingTargets are the settings of the environment for which Go's compiler fuses x*y + z. Plain amd64 has no instruction
// for it.
var fusingTargets = []string{"GOARCH=arm64", "GOARCH=amd64 GOAMD64=v3"}

// exactPath lists the packages that a training step's numbers go through.
var exactPath = strings.Fields(`./internal/compute/rng ./internal/compute/fmath ./internal/compute/kernel ./shard ./dataset ./dataset/augment ./dataset/picture
	./nn ./optim ./tune ./allreduce ./allreduce/exact ./allreduce/packing ./internal/engine/... ./internal/data/...`)

// forAMD64 returns the packages that have files for amd64 alone.
func forAMD64(packages []string) []string {
	return slices.DeleteFunc(slices.Clone(packages), func(p string) bool {
		files, _ := filepath.Glob(filepath.Join(root, p, "*_amd64.go")) // the pattern is a valid one
		return len(files) == 0
	})
}

// fused matches a line of the compiler's assembly listing that rounds a product and a sum once. Assembly files are not in
// the listing.
var fused = regexp.MustCompile(`\(([^()]+\.go):(\d+)\)\t(V?FN?M(?:ADD|SUB)[0-9]*[SDP]+|VFML[AS])\t`)

// unintended compiles packages of the module in dir for a target and returns every fused instruction whose source line doesn't
// call math.FMA.
func unintended(dir, module, target string, packages ...string) ([]string, error) {
	cmd := exec.Command("go", append([]string{"build", "-trimpath", "-gcflags=-S"}, packages...)...)
	cmd.Dir = dir
	cmd.Env = append(append(os.Environ(), "GOOS=linux", "CGO_ENABLED=0", "GOWORK=off"), strings.Fields(target)...)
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
	for _, m := range fused.FindAllSubmatch(listing, -1) {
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
	for _, target := range fusingTargets {
		t.Run(target, func(t *testing.T) {
			packages := exactPath
			if !strings.Contains(target, "arm64") { // fuses nothing that ARM doesn't, so files for all processors need no second look
				packages = forAMD64(exactPath)
			}
			bad, err := unintended(root, module, target, packages...)
			if err != nil {
				t.Fatal(err)
			}
			report(t, bad)
		})
	}
}

func TestFusedInstructionsAreFound(t *testing.T) {
	const program = `package p

import "math"

func Unintended(x, y, z float32) float32 { return x*y + z }
func Separate(x, y, z float32) float32 { return float32(x*y) + z }
func Intended(x, y, z float64) float64 { return math.FMA(x, y, z) }
`
	dir := t.TempDir()
	for name, content := range map[string]string{"go.mod": "module p\n\ngo 1.26\n", "p.go": program} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, target := range fusingTargets {
		bad, err := unintended(dir, "p", target, ".")
		if err != nil {
			t.Fatal(err)
		}
		if len(bad) != 1 || !strings.Contains(bad[0], "p/p.go:5:") {
			t.Errorf("%s: problems %q, want one, in line 5", target, bad)
		}
	}
}

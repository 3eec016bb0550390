//go:build unix

package e2e

import (
	"bytes"
	"flag"
	"fmt"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

var (
	full    = flag.Bool("full", false, "run all tests in full length")
	keep    = flag.Bool("keep", false, "keep the run directories of tests that pass")
	timeout = flag.Duration("wait", rig.Timeout, "how long to wait for a process, such as until it has trained")

	givenProgram = flag.String("dlnode", "", "`path` of the program to test, instead of one that the tests build")
)

// program is the path of the binary under test, which exists after needProgram.
var program string

func TestMain(m *testing.M) {
	if len(os.Args) > 2 && os.Args[1] == measureWord {
		if err := measure(os.Args[2:]); err != nil {
			log.Fatal(err)
		}
		return
	}
	dir, err := os.MkdirTemp("", "dlnode-e2e-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	program = filepath.Join(dir, "dlnode")
	if flag.Parse(); *givenProgram != "" {
		if program, err = filepath.Abs(*givenProgram); err != nil {
			log.Fatal(err)
		}
	}
	m.Run()
}

var build = sync.OnceValues(func() ([]byte, error) {
	if *givenProgram != "" {
		return nil, nil
	}
	if err := statSources(); err != nil {
		return nil, err
	}
	return exec.Command("go", "build", "-tags=flips,grpcnotrace", "-ldflags=-w", fmt.Sprint("-race=", longtest.Raced), "-o", program, "../../../cmd/dlnode").CombinedOutput()
})

// needProgram builds the program. It skips the test unless long tests run, or -full or -run asks for it.
func needProgram(t *testing.T) {
	t.Helper()
	if !*full && flag.Lookup("test.run").Value.String() == "" {
		longtest.Only(t)
	}
	buildProgram(t)
}

// buildProgram builds the program, unless another test has.
func buildProgram(t *testing.T) {
	t.Helper()
	if out, err := build(); err != nil {
		t.Fatalf("building the program: %v\n%s", err, out)
	}
}

// statSources looks at each source file of the module. go test records that, and so does not use a cached result after
// a change of the program. It knows nothing of the files that go build reads.
func statSources() error {
	return filepath.WalkDir("../../..", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case slices.Contains([]string{".git", "bin", "dist", "testdata"}, entry.Name()) && entry.IsDir():
			return fs.SkipDir
		case slices.Contains([]string{".go", ".s"}, filepath.Ext(path)):
			_, err = os.Stat(path)
		}
		return err
	})
}

// inParallel is needProgram for a test that depends on no time, and so may run beside others. With -full it runs alone, since it
// may report times.
func inParallel(t *testing.T) {
	t.Helper()
	if needProgram(t); !*full {
		t.Parallel()
	}
}

// ifFull returns long with -full, and short without.
func ifFull[T any](short, long T) T {
	if *full {
		return long
	}
	return short
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// cleanUp calls undo when the test has ended.
func cleanUp(t *testing.T, undo func() error) {
	t.Cleanup(func() {
		if err := undo(); err != nil {
			t.Error(err)
		}
	})
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	check(t, err)
	return string(text)
}

// writeFile writes a file and returns its path.
func writeFile(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	check(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// output runs a command, with further environment variables, and returns its standard output.
func output(t *testing.T, cmd *exec.Cmd, env ...string) string {
	t.Helper()
	var complaint bytes.Buffer
	cmd.Env, cmd.Stderr = append(cmd.Environ(), env...), &complaint
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &complaint)
	}
	return string(out)
}

// dlnode runs the program and returns its standard output.
func dlnode(t *testing.T, args ...string) string {
	t.Helper()
	return output(t, exec.Command(program, args...))
}

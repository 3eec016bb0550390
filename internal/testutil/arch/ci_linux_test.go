package arch

import (
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// fakeTools stand in for the programs that .ci/run calls. make fails for the targets in $FAIL, and prints $SAY.
// For the target $BUSY, it uses a second of CPU time.
var fakeTools = map[string]string{
	"tools/go":      `echo go1.27.0`,
	"tools/sudo":    `shift; exec "$@"`,
	"tools/apt-get": `echo "apt-get $*" >>"$CALLS"; [ "$FAIL" != apt-get ]`,
	"tools/make": `echo "make $*" >>"$CALLS"; printf 'ok  \ta/package\n%s\n' "$SAY"
		for target; do case " $FAIL " in *" $target "*) printf 'trouble in %s\nFAIL\ta/package\n' "$target"; exit 2 ;; esac; done
		[ "$3" != chaos ] || echo equal
		[ "$3" != "$BUSY" ] || sh -c 'ulimit -t 1; while :; do :; done' || true
		[ -z "$LEAVE" ] || touch "$DLNODE_TEST_DATA/$LEAVE"`,
	"data/photos.tar":    ``,
	"data/mnist/partial": ``,
	"bin/dlnode": `printf 'a node was killed, and another joined\n'
		printf 'model SHA-256 1\nmodel SHA-256 %s\nequal\n' "${HASH:-1}"`,
}

// runCI runs a copy of .ci/run with fake tools, among which Wine is missing. It returns the output, the calls of make and apt-get, and
// the exit code.
func runCI(t *testing.T, env, args string) (output, calls string, code int) {
	t.Helper()
	dir := t.TempDir()
	files := map[string]string{"calls": ""}
	for _, name := range []string{".ci/run", "scripts/failures.awk", "scripts/skipped.awk"} {
		files[name] = readText(t, name)
	}
	for name, script := range fakeTools {
		files[name] = "#!/bin/sh\n" + script
	}
	for _, name := range strings.Fields("chromium gcc ip npm prometheus protoc python3 qemu-aarch64-static ssh sshd") {
		files["tools/"+name] = "#!/bin/sh"
	}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o755)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("data", dir+"/linked-data"); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("bash", append([]string{dir + "/.ci/run"}, strings.Fields(args)...)...)
	cmd.Env = []string{
		"PATH=" + dir + "/tools:" + os.Getenv("PATH"), "CALLS=" + dir + "/calls", "WINE=missing",
		"DLNODE_TEST_DATA=" + dir + "/linked-data",
	}
	if env != "" {
		cmd.Env = append(cmd.Env, env)
	}
	out, err := cmd.CombinedOutput()
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		t.Fatal(err)
	}
	called, err := os.ReadFile(dir + "/calls")
	if err != nil {
		t.Fatal(err)
	}
	return string(out), string(called), cmd.ProcessState.ExitCode()
}

// readText returns a file of the checkout.
func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// stagesWith returns the stages that have a result in the summary of .ci/run.
func stagesWith(result, output string) (stages []string) {
	for _, m := range regexp.MustCompile(`(?m)^(\S+) +`+result+` +\d+ s`).FindAllStringSubmatch(output, -1) {
		stages = append(stages, m[1])
	}
	return stages
}

// The tests of .ci/run are not parallel: a file cannot be executed while a child of another test has inherited it for writing.
func TestCIReportsEachFailureAndRunsTheOtherStages(t *testing.T) {
	for _, c := range []struct{ env, args, passed, failed, says string }{
		{"", "quick", "tools build test demo race-core arm64-core lint data", "", "ok  \ta/package"},
		{"", "", "tools build test test-rest demo browser chaos tensorboard onnx keras-core race-core " +
			"arm64-core lint packages ptxas bench data", "", "all stages passed"},
		{"", "arm64 race lint race", "tools race arm64 lint data", "", "all stages passed"},
		{"FAIL=lint oldcpus", "lint race amd64 arm64", "tools race arm64 data", "amd64 lint", "trouble in oldcpus"},
		{"FAIL=build", "build demo bench", "tools bench data", "build demo", "trouble in build"}, // not their last step
		{"FAIL=test-rest", "test test-rest race", "tools test race data", "test-rest", "trouble in test-rest"},
		{"FAIL=apt-get", "wine", "wine data", "tools", "bin/ci/tools.log"},
		{"FAIL=apt-get", "keras wine", "keras wine data", "tools", "bin/ci/tools.log"},
		{"FAIL=bin/.keras/installed", "keras", "keras data", "tools", "trouble in bin/.keras/installed"},
		{"HASH=2", "demo", "tools data", "demo", "the demo's models differ"},
		{"SAY=[no tests to run]", "arm64", "tools data", "arm64", "matches no test"},
		{"SAY=x_test.go:1: needs data: photos.tar (a file)", "test", "tools data", "test", "although it exists"},
		{"SAY=--- SKIP: TestOnARM (0.00s)", "cross", "tools data", "cross", "was skipped"},
		{"SAY=--- PASS: TestSlow (12.50s)", "test", "tools test data", "", "12.5 s  TestSlow"},
		{"LEAVE=decoded", "race", "tools race", "data", "has changed the test data"},
	} {
		output, _, code := runCI(t, c.env, c.args)
		passed, failed := strings.Join(stagesWith("passed", output), " "), strings.Join(stagesWith("FAILED", output), " ")
		if passed != c.passed || failed != c.failed || (code == 0) != (c.failed == "") || !strings.Contains(output, c.says) {
			t.Errorf("%s .ci/run %s exits with %d; want %q passed, %q failed, and the text %q:\n%s",
				c.env, c.args, code, c.passed, c.failed, c.says, output)
		}
	}
}

// The stage bench runs in the background, beside race.
func TestCIPrintsTheProcessorAndTheCPUTimeOfEachStage(t *testing.T) {
	longtest.Only(t)
	output, _, _ := runCI(t, "BUSY=bench-tests", "race bench")
	for _, want := range []string{
		`processor: \S.*, \d+ CPUs`, `race +passed +\d+ s +0 s`, `bench +passed +\d+ s +1 s`, `.* and 1 s of CPU time`,
	} {
		if !regexp.MustCompile(`(?m)^` + want + `$`).MatchString(output) {
			t.Errorf("no line matches %q:\n%s", want, output)
		}
	}
}

func TestCIListsTheSkippedTestsThatAreNotLong(t *testing.T) {
	const say = `=== RUN   TestLong
    a_test.go:1: long test: set DLNODE_LONG_TESTS=1
--- SKIP: TestLong (0.00s)
=== RUN   TestRoot
    a_test.go:2: needs root
--- SKIP: TestRoot (0.00s)`
	output, _, _ := runCI(t, "SAY="+say, "test")
	if !strings.Contains(output, "skipped TestRoot: a_test.go:2: needs root\n") || strings.Contains(output, "TestLong") {
		t.Errorf("the output is:\n%s", output)
	}
}

func TestCIRejectsAnUnknownStage(t *testing.T) {
	if output, calls, code := runCI(t, "", "lint tets"); code != 2 || calls != "" || !strings.Contains(output, "unknown stage 'tets'") {
		t.Errorf("exit code %d, the calls %q, and the output:\n%s", code, calls, output)
	}
}

func TestCIInstallsOnlyTheToolsOfItsStages(t *testing.T) {
	for args, want := range map[string]bool{"quick": false, "": false, "lint wine": true, "all": true} {
		if _, calls, _ := runCI(t, "", args); strings.Contains(calls, "apt-get") != want || strings.Contains(calls, "wine64") != want {
			t.Errorf(".ci/run %s calls:\n%s", args, calls)
		}
	}
}

func TestTheWorkflowAndTheManualHaveEveryStage(t *testing.T) {
	output, _, code := runCI(t, "", "release")
	if code != 0 {
		t.Fatalf("exit code %d:\n%s", code, output)
	}
	passed := stagesWith("passed", output)
	want := slices.Sorted(slices.Values(passed[1 : len(passed)-1])) // without tools and data
	_, jobs, _ := strings.Cut(readText(t, ".github/workflows/ci.yml"), "stages:")
	jobs, _, _ = strings.Cut(jobs, "runs-on:")
	_, table, _ := strings.Cut(readText(t, "CONTRIBUTING.md"), "| stage of `release` |")
	for name, lists := range map[string][][]string{
		"the workflow":    regexp.MustCompile(`(?m)^ +- (.*)`).FindAllStringSubmatch(jobs, -1),
		"CONTRIBUTING.md": regexp.MustCompile("(?m)^\\| `(\\S+)` \\|").FindAllStringSubmatch(table, -1),
	} {
		listed := map[string]bool{}
		for _, list := range lists {
			for stage := range strings.FieldsSeq(list[1]) {
				listed[stage] = true
			}
		}
		if got := slices.Sorted(maps.Keys(listed)); !slices.Equal(got, want) {
			t.Errorf("%s has the stages %q, want %q", name, got, want)
		}
	}
}

package main

import (
	"compress/gzip"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/format/charset"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/testutil/brake"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// update rewrites the expected output of the scripts, and adds new names to the lists of
// testdata/released. Review the diff: users will see it.
var update = flag.Bool("update", false, "rewrite the expected output in testdata")

func TestMain(m *testing.M) {
	measuredFor = 10 * time.Millisecond
	demoDigits = longtest.Or(12_000, demoDigits)
	testscript.Main(m, map[string]func(){"dlnode": mainWithBrake})
}

// mainWithBrake runs the test binary as dlnode with a brake that scripts can apply, as a worker, or as a program that
// uses package infer or train.
func mainWithBrake() {
	if slices.Equal(os.Args[1:], []string{workerFlag}) {
		os.Exit(work())
	}
	if len(os.Args) > 2 && os.Args[1] == scoreFlag {
		if err := scoreInGo(os.Args[2:]); err != nil {
			log.Fatal(err)
		}
		return
	}
	if len(os.Args) > 2 && os.Args[1] == trainFlag {
		if err := trainInGo(os.Args[2:]); err != nil {
			log.Fatal(err)
		}
		return
	}
	m := NewMain(os.Stdin, os.Stdout, os.Stderr, os.Environ())
	m.brake = brake.File(m.getenv(brake.Variable))
	m.runProcess()
}

// TestScripts runs single commands.
func TestScripts(t *testing.T) { runScripts(t, "script") }

// TestReleasedExitCodes runs a command for each cause of a failure.
func TestReleasedExitCodes(t *testing.T) { runScripts(t, "released") }

// TestLaunchScripts runs several processes that train together, and kills some.
func TestLaunchScripts(t *testing.T) { runScripts(t, "launch") }

// TestJoinScripts runs sessions on several machines, which are directories with their own configuration.
func TestJoinScripts(t *testing.T) { runScripts(t, "join") }

// TestTuneScripts runs searches with several workers, and kills some.
func TestTuneScripts(t *testing.T) { runScripts(t, "tune") }

// runScripts runs the sessions in a directory of testdata. They need no network: there is no go command to fetch modules, and no cache.
func runScripts(t *testing.T, dir string) {
	t.Parallel()
	scripts := scriptsIn(t, filepath.Join("testdata", dir))
	if len(scripts) == 0 && longtest.Rest() {
		return
	}
	p := testscript.Params{
		Files: scripts, UpdateScripts: *update, RequireExplicitExec: true, RequireUniqueNames: true,
		Setup: isolate, Condition: longtest.Condition,
	}
	p.Cmds = map[string]func(*testscript.TestScript, bool, []string){}
	for use, do := range scriptCommands {
		words := strings.Fields(use)
		least, most := len(words)-1-strings.Count(use, "["), len(words)-1
		p.Cmds[words[0]] = func(ts *testscript.TestScript, neg bool, args []string) {
			if neg || len(args) < least || len(args) > most && !strings.HasSuffix(use, "...") {
				ts.Fatalf("usage: %s", use)
			}
			do(ts, args)
		}
	}
	testscript.Run(t, p)
}

// longCondition matches the conditions with which a script asks whether long tests run.
var longCondition = regexp.MustCompile(`\[!?long(orraced)?\] `)

// scriptsIn returns the scripts in a directory. If the short tests have already run, it returns only the long scripts.
func scriptsIn(t *testing.T, dir string) []string {
	scripts, err := filepath.Glob(filepath.Join(dir, "*.txtar"))
	check(t, err)
	if !longtest.Rest() {
		return scripts
	}
	return slices.DeleteFunc(scripts, func(path string) bool {
		text, err := os.ReadFile(path)
		check(t, err)
		return !longCondition.Match(text)
	})
}

// scriptCommands are the commands of scripts, by their usage.
var scriptCommands = map[string]func(ts *testscript.TestScript, args []string){
	"ok dlnode ARGUMENT...": succeeds, "fails CODE dlnode [ARGUMENT]...": fails,
	// Files.
	"idx FILE SHAPE MODULUS": writeIDX, "npy FILE SHAPE MODULUS": writeNPY, "png FILE SIZE SEED": writePNG, "published NAME DIR": copyModel,
	"flip FILE OFFSET": flip, "truncate FILE LENGTH": truncate, "replace FILE OLD NEW TO": replace, "encode FILE ENCODING TO": encode,
	"numbered FILE N LINE": numbered, "clicklog FILE FROM TO [HOW]": writeClickLog, "daylog FILE DATE": writeDayLog,
	"restamp CHECKPOINT VERSION STEP [STORE]": restamp, "forge FILE STEP FIELD VALUE [sealed]": forge,
	// Variables and checks.
	"capture NAME FILE PATTERN": capture,
	"saved RUN":                 saved, "model NAME": model, "found NAME FILE": found, "port NAME": port,
	"exits CODE COMMAND...": exits, "same A B...": same, "said FILE LINES": said, "lacks FILE OTHER": lacks, "rows FILE N": benchRows, "conforms FILE": conforms,
	"scores MODEL [--on=DATA] [--against=MODEL]": sameScoresInGo,
	"finalscore SEARCH TRAIN":                    finalScore,
	// Advice.
	"follow FILE PATTERN [COMMAND]...": follow, "apply FILE PATTERN JOB TO": applyEdit,
	// Waiting.
	"await FILE [TEXT]": await, "until DIR STEP [saved]": until, "joined DIR NODE": joined, "ended RUN N": ended, "stream DIR NODE PATTERN...": stream,
	"training DIR NODE...": awaitTraining,
	// The live page.
	"get CODE DIR PATH [TOKEN]": getPage,
	// Servers and faults.
	"bucket NAME [DIR]": startBucket, "listen": listen, "hold DIR WHAT": hold, "brake DIR FROM TO": applyBrake, "release": releaseBrake,
	"interrupt DIR": interruptTwice, "sigkill DIR NODE": sigkill, "harass OUT RUN KILLS SEED ARGUMENT...": harass,
}

// capture NAME FILE PATTERN sets a variable to what the group of a pattern matches in a file.
func capture(ts *testscript.TestScript, args []string) {
	match := regexp.MustCompile("(?m)" + args[2]).FindStringSubmatch(ts.ReadFile(args[1]))
	if match == nil {
		ts.Fatalf("%s does not match %s", args[1], args[2])
	}
	ts.Setenv(args[0], match[1])
}

// poll waits until a condition holds. It gives up at once when all of the script's background commands have ended.
func poll(ts *testscript.TestScript, what string, holds func() bool) {
	for end := time.Now().Add(2 * time.Minute); ; time.Sleep(20 * time.Millisecond) {
		ended := allEnded(ts.BackgroundCmds()) // before the condition, which their last action may fulfill
		switch {
		case holds():
			return
		case ended:
			ts.Fatalf("the background commands have ended while the script waited for %s", what)
		case time.Now().After(end):
			ts.Fatalf("timed out waiting for %s", what)
		}
	}
}

// allEnded reports whether there are commands, and none of them runs.
func allEnded(commands []*exec.Cmd) bool {
	runs := func(c *exec.Cmd) bool { return !errors.Is(c.Process.Signal(syscall.Signal(0)), os.ErrProcessDone) }
	return len(commands) > 0 && !slices.ContainsFunc(commands, runs)
}

// quietMain returns the program without input, output and environment.
func quietMain() *Main { return NewMain(strings.NewReader(""), io.Discard, io.Discard, nil) }

// check ends a test if there is an error.
func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// writeFile writes a file below a directory, and returns its path.
func writeFile(t *testing.T, dir, name, content string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	check(t, writeInPlace(path, []byte(content)))
	return path
}

// isolate removes all other programs from the PATH. GORACE removes the second for which the race
// detector delays the end of a process.
func isolate(env *testscript.Env) error {
	bin, _, _ := strings.Cut(env.Getenv("PATH"), string(filepath.ListSeparator))
	env.Setenv("PATH", bin)
	env.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	env.Setenv("HF_HUB_OFFLINE", "1")
	env.Setenv("XDG_CONFIG_HOME", filepath.Join(env.WorkDir, ".config"))
	env.Setenv("HF_HOME", filepath.Join(env.WorkDir, "huggingface"))
	env.Setenv(longtest.Variable, os.Getenv(longtest.Variable))
	env.Setenv("GORACE", "atexit_sleep_ms=0")
	env.Setenv("DLNODE_DATA", filepath.Join(env.WorkDir, "cache"))
	env.Setenv(brake.Variable, filepath.Join(env.WorkDir, "brake"))
	env.Values[workerKey{}] = sync.OnceValues(func() (*worker, error) { return startWorker(env, filepath.Join(bin, "dlnode")) })
	return nil
}

// exits CODE COMMAND... runs a command and checks its exit code.
func exits(ts *testscript.TestScript, args []string) {
	err := ts.Exec(args[1], args[2:]...)
	code := 0
	if e := (*exec.ExitError)(nil); errors.As(err, &e) {
		code = e.ExitCode()
	} else {
		ts.Check(err)
	}
	if want := number(ts, args[0]); code != want {
		ts.Fatalf("exit code %d, want %d", code, want)
	}
}

// idx FILE SHAPE MODULUS writes an IDX file of a shape such as 20x4x4, in which
// byte i is i*i mod MODULUS. It is compressed if FILE ends in .gz.
func writeIDX(ts *testscript.TestScript, args []string) {
	dims := strings.Split(args[1], "x")
	b, n := []byte{0, 0, 8, byte(len(dims))}, 1
	for _, d := range dims {
		n *= number(ts, d)
		b = binary.BigEndian.AppendUint32(b, uint32(number(ts, d)))
	}
	for i := range n {
		b = append(b, byte(i*i%number(ts, args[2])))
	}
	f, err := os.Create(ts.MkAbs(args[0]))
	ts.Check(err)
	defer f.Close()
	if !strings.HasSuffix(args[0], ".gz") {
		_, err = f.Write(b)
		ts.Check(err)
		return
	}
	w := gzip.NewWriter(f)
	_, err = w.Write(b)
	ts.Check(errors.Join(err, w.Close()))
}

// npy FILE SHAPE MODULUS writes an array of bytes as NumPy does, with the numbers of idx.
func writeNPY(ts *testscript.TestScript, args []string) {
	n := 1
	for d := range strings.SplitSeq(args[1], "x") {
		n *= number(ts, d)
	}
	head := fmt.Sprintf("{'descr': '|u1', 'fortran_order': False, 'shape': (%s,), }\n", strings.ReplaceAll(args[1], "x", ", "))
	b := append([]byte("\x93NUMPY\x01\x00"), byte(len(head)), 0)
	b = append(b, head...)
	for i := range n {
		b = append(b, byte(i*i%number(ts, args[2])))
	}
	ts.Check(writeInPlace(ts.MkAbs(args[0]), b))
}

// png FILE SIZE SEED writes an image with a size such as 20x30, with a pattern that depends on the seed.
func writePNG(ts *testscript.TestScript, args []string) {
	w, h, _ := strings.Cut(args[1], "x")
	ts.Check(writeInPlace(ts.MkAbs(args[0]), stripes(number(ts, w), number(ts, h), number(ts, args[2]))))
}

// published NAME DIR copies one of the tiny published models of package family.
func copyModel(ts *testscript.TestScript, args []string) {
	ts.Check(os.CopyFS(ts.MkAbs(args[1]), os.DirFS(filepath.Join("..", "..", "internal", "family", "testdata", args[0]))))
}

// flip FILE OFFSET flips the lowest bit of a byte; a negative offset counts from
// the end.
func flip(ts *testscript.TestScript, args []string) {
	edit(ts, args, func(b []byte, at int) []byte {
		b[at] ^= 1
		return b
	})
}

// truncate FILE LENGTH shortens a file; a negative length counts from the end.
func truncate(ts *testscript.TestScript, args []string) {
	edit(ts, args, func(b []byte, at int) []byte { return b[:at] })
}

func edit(ts *testscript.TestScript, args []string, change func([]byte, int) []byte) {
	b, at := []byte(ts.ReadFile(args[0])), number(ts, args[1])
	if at < 0 {
		at += len(b)
	}
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), change(b, at), 0o644))
}

// replace FILE OLD NEW TO writes a copy of a file, with each OLD in it replaced.
func replace(ts *testscript.TestScript, args []string) {
	text := ts.ReadFile(args[0])
	if !strings.Contains(text, args[1]) {
		ts.Fatalf("%s has no %q", args[0], args[1])
	}
	text = strings.ReplaceAll(text, args[1], args[2])
	ts.Check(os.WriteFile(ts.MkAbs(args[3]), []byte(text), 0o644))
}

// numbered FILE N LINE writes a line N times, with each # in it replaced by the number of the line.
func numbered(ts *testscript.TestScript, args []string) {
	n, err := strconv.Atoi(args[1])
	ts.Check(err)
	var text strings.Builder
	for i := range n {
		text.WriteString(strings.ReplaceAll(args[2], "#", strconv.Itoa(i+1)) + "\n")
	}
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), []byte(text.String()), 0o644))
}

// encode FILE ENCODING TO writes a copy of a text in another encoding.
func encode(ts *testscript.TestScript, args []string) {
	e, err := charset.Lookup(args[1])
	ts.Check(err)
	b, err := e.NewEncoder().Bytes([]byte(ts.ReadFile(args[0])))
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs(args[2]), b, 0o644))
}

// saved RUN sets variables for the newest checkpoint in a run directory: T and N to the last parts of
// its path, M to the SHA-256 of its model.
func saved(ts *testscript.TestScript, args []string) {
	found, err := quietMain().findCheckpoints(ts.MkAbs(args[0]))
	ts.Check(err)
	newest := found.Entries[len(found.Entries)-1]
	ts.Setenv("T", filepath.Base(filepath.Dir(newest.Path)))
	ts.Setenv("N", filepath.Base(newest.Path))
	ts.Setenv("M", fmt.Sprintf("%x", newest.Manifest.ModelDigest()))
}

// restamp CHECKPOINT VERSION STEP [STORE] saves a copy of a checkpoint with another state version and
// step, beside it or in another store.
func restamp(ts *testscript.TestScript, args []string) {
	path := ts.MkAbs(args[0])
	dir := filepath.Dir(filepath.Dir(path))
	if len(args) == 4 {
		dir = ts.MkAbs(args[3])
	}
	store, err := checkpoint.Open(checkpoint.OS(), dir)
	ts.Check(err)
	snap, err := store.Load(path)
	ts.Check(err)
	snap.Transition, snap.Step = uint64(number(ts, args[1])), uint64(number(ts, args[2]))
	_, err = store.Save(snap)
	ts.Check(err)
}

// listen binds a port until the script ends, and sets ADDR to the address and PORT to the port.
func listen(ts *testscript.TestScript, args []string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	ts.Check(err)
	ts.Defer(func() { l.Close() }) // has no connections
	ts.Setenv("ADDR", l.Addr().String())
	ts.Setenv("PORT", strconv.Itoa(l.Addr().(*net.TCPAddr).Port))
}

// hold DIR WHAT locks a run directory until the script ends.
func hold(ts *testscript.TestScript, args []string) {
	lock, err := rundir.Acquire(ts.MkAbs(args[0]), args[1])
	ts.Check(err)
	ts.Defer(func() { ts.Check(lock.Release()) })
}

func number(ts *testscript.TestScript, s string) int {
	n, err := strconv.Atoi(s)
	ts.Check(err)
	return n
}

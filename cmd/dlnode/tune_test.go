package main

import (
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/internal/sys/shell"
	"github.com/dlnode/dlnode/internal/testutil/brake"
)

// found NAME FILE sets NAME to the lines in which a search printed its trials' and its best model's SHA-256.
func found(ts *testscript.TestScript, args []string) {
	sums := regexp.MustCompile(`(?:trials|model) SHA-256 +[0-9a-f]{64}`).FindAllString(ts.ReadFile(args[1]), -1)
	if len(sums) != 2 {
		ts.Fatalf("%d SHA-256 in %s, want 2", len(sums), args[1])
	}
	ts.Setenv(args[0], sums[0]+"; "+sums[1])
}

// finalscore SEARCH TRAIN checks that the output of a search has the final loss in the output of a run with periods as
// its best score.
func finalScore(ts *testscript.TestScript, args []string) {
	best := regexp.MustCompile(`best trial +\d+, val_loss (\S+)`).FindStringSubmatch(ts.ReadFile(args[0]))
	final := regexp.MustCompile(`final +the last \d+ periods +\d+ +\d+ +(\S+)`).FindStringSubmatch(ts.ReadFile(args[1]))
	if best == nil || final == nil || best[1] != final[1] {
		ts.Fatalf("the search has %q, and the run has %q", best, final)
	}
}

// port NAME sets NAME to a port of loopback that is free.
func port(ts *testscript.TestScript, args []string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	ts.Check(err)
	ts.Setenv(args[0], strconv.Itoa(l.Addr().(*net.TCPAddr).Port))
	ts.Check(l.Close())
}

// ended RUN N waits until so many trials of a search have ended.
func ended(ts *testscript.TestScript, args []string) {
	poll(ts, args[1]+" trials", func() bool {
		_, results, err := locate.LoadSearch(ts.MkAbs(args[0]))
		return err == nil && len(results) >= number(ts, args[1])
	})
}

// same A B... checks that variables have the same value.
func same(ts *testscript.TestScript, args []string) {
	for _, name := range args[1:] {
		if a, b := ts.Getenv(args[0]), ts.Getenv(name); a != b || a == "" {
			ts.Fatalf("%s is %q, %s is %q", args[0], a, name, b)
		}
	}
}

// harass OUT RUN KILLS SEED ARGUMENT... searches with 'dlnode tune --dir RUN ARGUMENT...' and repeats the command until it
// succeeds. On the way it kills so many processes, evenly over the trials: the one of a trial or, one time in four, that of the
// command, and all others with it. After the last kill it releases the brake, which the script applies to the last trial. The
// output of the last command is in OUT.
func harass(ts *testscript.TestScript, args []string) {
	dir, kills, seed := tuner.Dir(ts.MkAbs(args[1])), number(ts, args[2]), number(ts, args[3])
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	killed := 0
	for end := time.Now().Add(8 * time.Minute); time.Now().Before(end); {
		out, err := os.Create(ts.MkAbs(args[0]))
		ts.Check(err)
		c := exec.Command(filepath.Join(filepath.SplitList(ts.Getenv("PATH"))[0], "dlnode"), append([]string{"tune", "--dir", args[1]}, args[4:]...)...)
		c.Dir, c.Stdout, c.Stderr = ts.MkAbs("."), out, out
		c.Env = append(os.Environ(), "GORACE=atexit_sleep_ms=0", "DLNODE_DATA="+ts.Getenv("DLNODE_DATA"), brake.Variable+"="+string(brakeOf(ts)))
		ts.Check(c.Start())
		ended := make(chan error, 1)
		go func() { ended <- c.Wait() }()
		for running := true; running; {
			select {
			case err := <-ended:
				ts.Check(out.Close())
				if err == nil {
					if killed < kills {
						ts.Fatalf("the search ended after %d of %d kills", killed, kills)
					}
					ts.Logf("seed %d: %d processes killed", seed, killed)
					return
				}
				if e := (*exec.ExitError)(nil); !errors.As(err, &e) || e.ExitCode() != -1 { // -1: by a signal
					ts.Fatalf("%v\n%s", err, ts.ReadFile(args[0]))
				}
				running = false
			case <-time.After(5 * time.Millisecond):
				victims := trialProcesses(ts, dir)
				if killed == kills || len(victims) == 0 || !reached(dir, killed, kills) {
					continue
				}
				killed++
				if victim := victims[random.IntN(len(victims))]; random.IntN(4) > 0 {
					if err := victim.Kill(); !errors.Is(err, os.ErrProcessDone) {
						ts.Check(err)
					}
				} else {
					ts.Check(c.Process.Kill())
					running = <-ended == nil
				}
				if killed == kills {
					ts.Check(brakeOf(ts).Release())
				}
			}
		}
	}
	ts.Fatalf("the search did not end in time")
}

// reached reports whether enough trials have ended for the next kill.
func reached(dir tuner.Dir, killed, kills int) bool {
	s, results, err := locate.LoadSearch(string(dir))
	return err == nil && len(results)*kills >= killed*(s.Trials-1)
}

// trialProcesses returns the processes that train trials, once they do.
func trialProcesses(ts *testscript.TestScript, dir tuner.Dir) (all []*os.Process) {
	rosters, err := filepath.Glob(filepath.Join(string(dir), "trials", "*", "nodes.json"))
	ts.Check(err)
	for _, path := range rosters {
		for _, n := range rosterOf(ts, filepath.Dir(path)).Nodes {
			if p, err := os.FindProcess(n.PID); err == nil {
				all = append(all, p)
			}
		}
	}
	return all
}

func TestTheCommandToContinueHasEachFlagThatWasGiven(t *testing.T) {
	c := newTuneCommand(quietMain())
	args := []string{"--join", "10.0.0.1:7946,10.0.0.2", "-n", "2", "--dir", "it's here"}
	check(t, c.ParseFlags(args))
	want := `dlnode tune '--dir=it'\''s here' --join=10.0.0.1:7946,10.0.0.2 --workers=2 'my search.yaml'`
	if got := commandLine(c, "my search.yaml").For(shell.POSIX); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

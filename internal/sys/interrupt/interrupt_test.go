//go:build unix

package interrupt

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"
)

// childEnv makes the test binary a program that prints the requests it hears.
const childEnv = "INTERRUPT_TEST_CHILD"

func TestMain(m *testing.M) {
	if os.Getenv(childEnv) == "" {
		os.Exit(m.Run())
	}
	if os.Getenv(childEnv) == "pipe" {
		os.Exit(writeToBrokenPipe())
	}
	Watch(func(s os.Signal) { fmt.Println(s) })
	fmt.Println("ready")
	select {}
}

func TestSeveralSignalsMayBeOneRequest(t *testing.T) {
	var r requests
	begin := time.Now()
	for _, c := range []struct {
		after time.Duration
		want  bool
	}{
		{0, true}, {time.Millisecond, false}, {100 * time.Millisecond, false}, {499 * time.Millisecond, false},
		{600 * time.Millisecond, true}, {700 * time.Millisecond, false}, {5 * time.Second, true},
	} {
		if got := r.isNew(os.Interrupt, begin.Add(c.after)); got != c.want {
			t.Errorf("a signal after %v is a new request: %v, want %v", c.after, got, c.want)
		}
	}
}

func TestOnlyCtrlCMakesASecondRequest(t *testing.T) {
	for _, s := range Signals() {
		r := requests{last: time.Now()}
		if got := r.isNew(s, r.last.Add(time.Minute)); got != (s == os.Interrupt) {
			t.Errorf("%v is a second request: %v", s, got)
		}
	}
}

func TestSignalsOfTerminalsAndSchedulersAreRequests(t *testing.T) {
	// Children of a process that handles a signal don't ignore it, also if nohup runs the tests.
	handled := make(chan os.Signal, 1)
	signal.Notify(handled, syscall.SIGHUP)
	defer signal.Stop(handled)
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2} {
		if got := firstRequest(t, exec.Command(os.Args[0]), s); got != s.String() {
			t.Errorf("got %q, want %q", got, s)
		}
	}
}

func TestNohupIsRespected(t *testing.T) {
	nohup := exec.Command("sh", "-c", `trap "" HUP; exec "$0"`, os.Args[0])
	if got := firstRequest(t, nohup, syscall.SIGHUP, syscall.SIGTERM); got != "terminated" {
		t.Errorf("got %q", got)
	}
}

// writeToBrokenPipe asks this process to stop, and writes to standard output, which nobody reads. It returns 0 if it lives on.
func writeToBrokenPipe() int {
	asked := make(chan os.Signal)
	Watch(func(s os.Signal) { asked <- s })
	if syscall.Kill(os.Getpid(), syscall.SIGTERM) != nil {
		return 2
	}
	<-asked
	if _, err := fmt.Println("cleaning up"); !errors.Is(err, syscall.EPIPE) {
		return 3
	}
	return 0
}

func TestABrokenPipeDoesNotStopTheCleanup(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	r.Close()
	defer w.Close()
	child := exec.Command(os.Args[0])
	child.Env, child.Stdout = append(os.Environ(), childEnv+"=pipe"), w
	if err := child.Run(); err != nil {
		t.Error(err)
	}
}

// firstRequest sends signals to a child and returns the first request that it hears.
func firstRequest(t *testing.T, child *exec.Cmd, signals ...os.Signal) string {
	child.Env = append(os.Environ(), childEnv+"=1")
	out, err := child.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = child.Process.Kill(), child.Wait() }()
	lines := bufio.NewReader(out)
	if line, err := lines.ReadString('\n'); line != "ready\n" {
		t.Fatalf("%q, %v", line, err)
	}
	for _, s := range signals {
		if err := child.Process.Signal(s); err != nil {
			t.Fatal(err)
		}
	}
	line, err := lines.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(line)
}

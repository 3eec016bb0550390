package desktop

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestOnlyAllowedCPUsCountAsIdle(t *testing.T) {
	const stat = "cpu  1 9 9 900 90 9\ncpu0 1 2 3 400 50 6\ncpu1 1 2 3 100 20 6\nintr 1 2 3 4 5 6\n"
	if got, err := idleTimeIn(stat, func(cpu int) bool { return cpu == 1 }); got != 1200*time.Millisecond || err != nil {
		t.Errorf("got %v, %v", got, err)
	}
	if _, err := idleTimeIn("cpu0 0 0 0 0 0 0\n", func(int) bool { return true }); err == nil {
		t.Error("counters that are always 0 are accepted")
	}
}

func TestAllThreadsAndTheSessionGetTheLowestPriority(t *testing.T) {
	if os.Getenv("DESKTOP_TEST_CHILD") == "" {
		child := exec.Command(os.Args[0], "-test.run="+t.Name())
		child.Env, child.SysProcAttr = append(os.Environ(), "DESKTOP_TEST_CHILD=1"), &syscall.SysProcAttr{Setsid: true}
		if out, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	restore, err := LowerPriority()
	if err != nil {
		t.Fatal(err)
	}
	wantSession := func(nice string) {
		if text, err := os.ReadFile(autogroup); err == nil && !strings.HasSuffix(string(text), " nice "+nice+"\n") {
			t.Errorf("got %q, want nice %s", text, nice)
		}
	}
	wantSession("19")
	if err := restore(); err != nil {
		t.Error(err)
	}
	wantSession("0")
	threads, err := filepath.Glob("/proc/self/task/*/stat")
	if len(threads) < 2 {
		t.Fatal(threads, err)
	}
	for _, file := range threads {
		if stat, err := os.ReadFile(file); err != nil || strings.Fields(string(stat))[18] != "19" {
			t.Errorf("%s: %s, %v", file, stat, err)
		}
	}
}

func TestAnInhibitorEndsByItselfWhenItIsReleased(t *testing.T) {
	fifo := filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, release := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- inhibit(ctx, []string{"sh", "-c", `exec >"$0"; "$1" && echo released`, fifo}) }()
	f, err := os.Open(fifo) // waits for the inhibitor
	release()
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if got, err := io.ReadAll(f); string(got) != "released\n" {
		t.Errorf("got %q, %v", got, err)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

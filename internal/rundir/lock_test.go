package rundir

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const holdEnv = "DLNODE_TEST_HOLD"

// TestMain is also the process that holds a lock until it is killed.
func TestMain(m *testing.M) {
	if dir := os.Getenv(holdEnv); dir != "" {
		if _, err := Acquire(dir, "node a"); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		fmt.Println("locked")
		time.Sleep(time.Hour) // until it is killed; select {} is a deadlock in a program without cgo
	}
	os.Exit(m.Run())
}

func TestALockDiesWithItsProcess(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "runs", "a")
	holder := exec.Command(os.Args[0])
	holder.Env = append(os.Environ(), holdEnv+"="+dir)
	out, err := holder.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	defer holder.Process.Kill()
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "locked\n" {
		t.Fatal(line, err)
	}
	_, err = Acquire(dir, "node b")
	var used *InUseError
	if want := fmt.Sprintf("process %d on ", holder.Process.Pid); !errors.As(err, &used) || !strings.HasPrefix(used.Holder, want) || !strings.Contains(used.Holder, "(node a, since ") {
		t.Fatalf("%v, want one that names %s", err, want)
	}
	if hasDied(used.Holder) {
		t.Error("a live process counts as dead")
	}
	if err := holder.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = holder.Wait() // the error says that it was killed
	if !hasDied(used.Holder) {
		t.Error("a restart would have to watch the heartbeat")
	}
	for range 2 { // one after the other
		l, err := Acquire(dir, "node b")
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Release(); err != nil {
			t.Fatal(err)
		}
	}
}

package main

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// breakLocks makes flock return errno without locking, for this goroutine and the processes that it starts.
func breakLocks(errno unix.Errno) error {
	runtime.LockOSThread() // the thread ends with the goroutine
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_FLOCK, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(errno)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, err := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program))); err != 0 {
		return err
	}
	return nil
}

func Test32NodesWithoutWorkingLocksAreOneCluster(t *testing.T) {
	longtest.Only(t)
	dir, table := t.TempDir(), "x,y\n"
	for i := range 50 {
		table += fmt.Sprintf("%d.5,%c\n", i*i%17, 'a'+i%2)
	}
	writeFile(t, dir, "table.csv", table)
	dlnode := func(args string) (string, error) {
		c := exec.Command("dlnode", strings.Fields(args)...)
		c.Dir, c.Env = dir, []string{"DLNODE_DATA=" + filepath.Join(dir, "cache"), "GOMAXPROCS=1"}
		out, err := c.CombinedOutput()
		return string(out), err
	}
	const train = "train table.csv --target y --machines 32 --epochs 1 "
	outputs, failures := make([]string, 32), make([]error, 32)
	var all sync.WaitGroup
	for i := range outputs {
		all.Go(func() {
			// A lock that always succeeds is what other hosts see of a local one.
			if failures[i] = breakLocks([]unix.Errno{0, unix.ENOLCK, unix.ENOSYS, unix.EINVAL}[i%4]); failures[i] == nil {
				outputs[i], failures[i] = dlnode(train + "--shared --bind 127.0.0.1:0 --expect 32 --expect-for 2m")
			}
		})
	}
	all.Wait()
	if errors.Is(failures[0], unix.EINVAL) {
		t.Skip("this system has no seccomp filters")
	}
	alone, err := dlnode(train + "--dir alone --http off")
	output := strings.Join(outputs, "")
	t.Log(output)
	check(t, errors.Join(append(failures, err)...))
	for _, once := range []string{"wrote table.yaml", regexp.MustCompile(`model SHA-256 .*`).FindString(alone)} {
		if n := strings.Count(output, once); n != 1 {
			t.Errorf("%q is printed %d times", once, n)
		}
	}
	if !regexp.MustCompile(`32 nodes .*start with step 0`).MatchString(output) {
		t.Error("the nodes have not started together")
	}
	if saved, _ := filepath.Glob(filepath.Join(dir, "runs/table/checkpoints/*/*")); len(saved) != 1 {
		t.Errorf("the checkpoints are %v, want the final one", saved)
	}
}

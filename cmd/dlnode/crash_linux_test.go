package main

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// startWaitingNode returns a node that is ready and waits for a second one.
func startWaitingNode(t *testing.T, attr *syscall.SysProcAttr) *exec.Cmd {
	dir := t.TempDir()
	const job = "{data: synthetic, model: [{dense: {units: 4, activation: softmax}}], loss: sparse_categorical_crossentropy, min_nodes: 2}"
	check(t, os.WriteFile(filepath.Join(dir, "job.yaml"), []byte(job), 0o600))
	node := exec.CommandContext(t.Context(), "dlnode", "run", "--events", "--threads", "1", "--left-code", "75", "job.yaml") // see TestMain
	node.Dir, node.SysProcAttr = dir, attr
	out, err := node.StdoutPipe()
	check(t, err)
	if err := node.Start(); err != nil && attr != nil {
		t.Skip("no namespaces here: ", err)
	} else if err != nil {
		t.Fatal(err)
	}
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	return node
}

func TestACrashIsNoUsageError(t *testing.T) {
	container := &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWPID,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}, GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	for name, c := range map[string]struct {
		attr   *syscall.SysProcAttr
		signal syscall.Signal
		want   string
	}{
		"crash":                  {nil, syscall.SIGABRT, "signal: aborted"},
		"crash in a container":   {container, syscall.SIGABRT, "exit status 134"},
		"SIGTERM in a container": {container, syscall.SIGTERM, "exit status 75"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			node := startWaitingNode(t, c.attr)
			check(t, node.Process.Signal(c.signal))
			if err := node.Wait(); err == nil || strings.TrimSuffix(err.Error(), " (core dumped)") != c.want {
				t.Errorf("got %v, want %s", err, c.want)
			}
		})
	}
}

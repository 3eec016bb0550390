package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// node is a process of dlnode run.
type node struct {
	cmd     *exec.Cmd
	dir     string
	log     bytes.Buffer
	exited  chan struct{}
	err     error // valid after exited is closed
	stopped bool
}

func (b *bench) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, b.program, args...)
	cmd.Dir, cmd.Env = b.dir, append(os.Environ(), "DLNODE_DATA="+filepath.Join(b.dir, "cache"))
	return cmd
}

// address returns the gossip address of node a or b.
func address(name string) string { return fmt.Sprintf("127.0.0.1:%d", 17970+2*int(name[0]-'a')) }

// start starts a node. An error is reported by wait.
func (b *bench) start(ctx context.Context, name string, flags ...string) *node {
	n := &node{dir: filepath.Join(b.dir, "runs", name), exited: make(chan struct{})}
	n.cmd = b.command(ctx, append([]string{"run", "job.yaml", "--name", name, "--threads", "1", "--dir", n.dir, "--bind", address(name)}, flags...)...)
	n.cmd.Stderr = &n.log
	n.err = n.cmd.Start()
	go func() {
		defer close(n.exited)
		if n.err == nil {
			n.err = n.cmd.Wait()
		}
	}()
	return n
}

// awaitCheckpoint returns when the node has written a checkpoint or has exited.
func (n *node) awaitCheckpoint() {
	for {
		if found, _ := filepath.Glob(filepath.Join(n.dir, "checkpoints", "*", "0*")); len(found) > 0 { // the pattern is valid
			return
		}
		select {
		case <-n.exited:
			return
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// stop asks the node to leave.
func (n *node) stop() {
	n.stopped = n.cmd.Process != nil && n.cmd.Process.Signal(syscall.SIGTERM) == nil
}

func (n *node) wait() error {
	if <-n.exited; n.err != nil && !(n.stopped && n.cmd.ProcessState.Exited()) {
		return fmt.Errorf("%w\n%s", n.err, &n.log)
	}
	return nil
}

// peakBytes returns the largest resident set of a node that has exited.
func (n *node) peakBytes() float64 {
	return 1024 * float64(n.cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss)
}

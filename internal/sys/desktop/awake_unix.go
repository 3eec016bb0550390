//go:build unix

package desktop

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"sync"
	"time"
)

// StayAwake prevents idle sleep until ctx ends. The display may still turn off, and the user may still suspend the computer.
func StayAwake(ctx context.Context) error {
	var running sync.WaitGroup
	errs := make([]error, len(inhibitors))
	for i, command := range inhibitors {
		running.Go(func() { errs[i] = inhibit(ctx, command) })
	}
	running.Wait()
	return errors.Join(errs...)
}

// inhibit runs a command that prevents sleep while its child runs. The child reads a pipe, so it ends even if this process is killed.
func inhibit(ctx context.Context, command []string) error {
	c := exec.CommandContext(ctx, command[0], slices.Concat(command[1:], []string{"cat"})...)
	pipe, err := c.StdinPipe()
	if err != nil {
		return err
	}
	c.Cancel, c.WaitDelay = pipe.Close, time.Second
	out, err := c.CombinedOutput()
	if err == nil || ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("%s: %w: %s", command[0], err, bytes.TrimSpace(out))
}

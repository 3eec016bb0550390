package host

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/proc"
)

// Guard runs the process that calls [Keep], and restarts it if it dies. It is for a host, which has no supervisor.
// If it keeps dying, Guard records that the node has failed. The next command of a client then tries again.
func Guard(ctx context.Context, cfg Config) error {
	k := &keeper{Config: cfg, probes: agent.NewHealth()}
	for deaths := supervise.Deaths(0); ; {
		began := time.Now()
		process, death := cfg.startChild() // this too can fail for lack of memory
		if death == nil {
			death = process.Wait()
		}
		if death == nil {
			return nil
		}
		wait, again := deaths.Add(time.Since(began), supervise.DefaultRestarts)
		o, _, err := k.pending()
		switch {
		case o == nil && err == nil: // the node was about to end, or the run was removed
			return nil
		case !again:
			return k.giveUp(ctx, cfg.Dir.deathText(deaths, death))
		case o != nil && o.Stop: // the next keeper only records the stop
			k.warn(fmt.Sprintf("its node has died during the stop (%v)", death))
		default:
			k.warn(fmt.Sprintf("its node has died (%v), and restarts from its last checkpoint (%d of %d)",
				death, deaths, supervise.DefaultRestarts))
		}
		if !notify.Wait(ctx, nil, wait) {
			return nil
		}
	}
}

// giveUp records that the node has failed, unless another keeper has taken its place.
func (k *keeper) giveUp(ctx context.Context, why string) error {
	return k.whilePending(ctx, func(o *Orders, last State) error {
		failed := State{Phase: Failed, Attempt: o.Attempt, Error: why, Memory: last.Memory}
		return k.commit(func(s *State) { *s = failed })
	})
}

// startChild starts Config.Child, which outlives this process, with the directory's log as its standard error.
func (cfg Config) startChild() (*exec.Cmd, error) {
	log, err := files.OpenStoredFile(cfg.Dir.logFile(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close() // the child has its own descriptor
	child := cfg.Child(cfg.Dir)
	child.Stderr = log
	proc.Detach(child)
	return child, child.Start()
}

// deathText describes a node that keeps dying. last is the error of its last process.
func (d Dir) deathText(deaths supervise.Deaths, last error) string {
	const cause = "perhaps for lack of memory or disk space"
	return fmt.Sprintf("its node has died %d times (%v), "+cause+"; its log ends with: %s",
		deaths, last, lastLine(d.logFile()))
}

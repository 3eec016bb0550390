package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Ready is the line of JSON that a worker prints once it listens.
type Ready struct {
	Addr string `json:"addr"`
}

// LocalConfig describes workers that are processes of this machine.
type LocalConfig struct {
	Program string   // path of dlnode, which is run as "Program bench worker ..."
	Env     []string // "key=value", added to this process's own
	Workers int
	Threads int // of each worker
}

// Local is like Conduct for new workers of this machine, which it ends when f returns. If a worker dies meanwhile, f's context ends, and
// the result is an error about that worker.
func Local(ctx context.Context, cfg LocalConfig, f func(context.Context, *Conductor) error) (err error) {
	dir, err := os.MkdirTemp("", "dlnode-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, files.RemoveAll(dir)) }()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	var names []string
	for i := range cfg.Workers {
		names = append(names, "worker-"+strconv.Itoa(i+1))
	}
	type hello struct {
		name string
		line []byte
	}
	ready := make(chan hello, cfg.Workers)
	bind := net.JoinHostPort(supervise.Loopback(), "0")
	over := make(chan struct{}) // ready is no longer read
	s, err := supervise.Start(supervise.Config{
		LogDir: dir,
		Command: func(string, int) supervise.Command {
			return supervise.Command{Env: append(supervise.Share(cfg.Workers, cfg.Threads), cfg.Env...), Argv: []string{
				cfg.Program, "bench", "worker", "--bind", bind, "--threads", strconv.Itoa(cfg.Threads), "--supervised",
			}}
		},
		Line: func(id string, line []byte) {
			select {
			case ready <- hello{id, bytes.Clone(line)}:
			case <-over:
			}
		},
		Event: func(e supervise.Event) {
			if e.Kind == supervise.Exited {
				fail(died(e, filepath.Join(dir, e.ID+".log")))
			}
		},
	}, names...)
	if err != nil {
		return err
	}
	defer s.Close()
	defer close(over)
	workers := make([]Worker, len(names))
	for range names {
		select {
		case h := <-ready:
			var r Ready
			if err := json.Unmarshal(h.line, &r); err != nil {
				return fmt.Errorf("unexpected output from %s: %q: %w", h.name, h.line, err)
			}
			workers[slices.Index(names, h.name)] = Worker{Name: h.name, Addr: r.Addr}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	err = Conduct(ctx, workers, nil, f)
	if died, ok := errors.AsType[diedError](context.Cause(ctx)); ok && err != nil {
		return died // f's error is a consequence
	}
	return err
}

// diedError reports how a worker of this machine ended.
type diedError struct{ error }

// died returns the error for the exit of a worker, with the last line of its log if there is one.
func died(e supervise.Event, log string) error {
	text := fmt.Sprintf("%s %s", e.ID, e.Exit)
	if b, err := os.ReadFile(log); err == nil {
		b = bytes.TrimSpace(b)
		text = strings.TrimSuffix(text+": "+string(b[bytes.LastIndexByte(b, '\n')+1:]), ": ")
	}
	return diedError{errors.New(text)}
}

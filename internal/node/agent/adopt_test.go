package agent

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"testing"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/adoption"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

func adoptError(take adoption.Take) *replica.AdoptError {
	return &replica.AdoptError{IncompatibleError: &replica.IncompatibleError{}, Take: take}
}

func TestOnlyAnotherAdoptionEndsTheSearchForAnAdoptedRun(t *testing.T) {
	t.Parallel()
	for ended, keeps := range map[error]bool{
		adoptError(adoption.Take{Start: true}): false,
		&replica.ExpelledError{}:               true,
	} {
		cfg := Config{fork: &Adopted{}}
		cfg.carryOver(&agent{cfg: cfg}, ended, nil)
		if got := cfg.fork != nil; got != keeps {
			t.Errorf("after %T, it keeps the adopted run: %t", ended, got)
		}
	}
}

func TestARestartedFounderWaitsForOthersOnlyIfItWasExpelled(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		seeds   []string
		returns int
		want    bool
	}{{nil, 0, false}, {nil, 1, true}, {[]string{"seed"}, 0, true}} {
		a := &agent{lastPeers: []string{"peer"}, returns: c.returns}
		a.cfg.Gossip.Join = c.seeds
		for restart := range 2 {
			a.cfg.carryOver(a, &NameTakenError{}, c.seeds)
			if got := a.waitsForOthers(&step.State{}); got != c.want {
				t.Errorf("%+v, restart %d: %t", c, restart, got)
			}
		}
	}
}

func TestANodeThatLacksTheAdoptedPartsIsIncompatible(t *testing.T) {
	t.Parallel()
	for _, start := range []*checkpoint.Snapshot{nil, {}} {
		cfg := Config{Task: &step.Task{}}
		cfg.Rebuild = func(context.Context, *Adopted) (*step.Task, *FromPeers, error) {
			return nil, nil, fs.ErrNotExist
		}
		run := &Adopted{AdoptError: adoptError(adoption.Take{Parts: true, Start: start != nil}), Start: start}
		if err := cfg.adopt(t.Context(), run); !errors.As(err, new(*replica.IncompatibleError)) {
			t.Errorf("%+v: %v", run.Take, err)
		}
	}
}

func TestOnlyCopiesThatTheNetworkEndsAreTransient(t *testing.T) {
	t.Parallel()
	lacking := rpc.Serve(rpc.ServerConfig{
		Listener: must(net.Listen("tcp", "127.0.0.1:0"))(t),
		Handlers: rpc.Handlers{
			Part: func(context.Context, rpc.PartRequest) ([]byte, error) { return nil, fs.ErrNotExist },
		},
	})
	defer lacking.Close()
	f := newCluster(t, smallTask(t))
	for addr, isTransient := range map[string]bool{closingAddr(t): true, lacking.Addr(): false} {
		yielded := adoptError(adoption.Take{Start: true})
		yielded.Addr = addr
		var restarts replica.Restarts
		var err error
		for again := true; again; {
			a := must(newAgent(f.fromPeers("b", "", 0, f.task.Job), restarts))(t)
			if err := a.listen(); err != nil {
				t.Fatal(err)
			}
			_, err = a.endWithoutData(t.Context(), yielded)
			a.report.close()
			again, restarts = a.startsAgain, a.restarts
		}
		if retry.IsTransient(err) != isTransient || errors.As(err, new(*replica.IncompatibleError)) == isTransient {
			t.Errorf("the node ends with %v; want a transient error: %t", err, isTransient)
		}
	}
}

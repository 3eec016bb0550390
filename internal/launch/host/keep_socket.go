package host

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// The files of a Dir need space, so a running keeper also answers on a socket there. The keeper of an earlier release,
// of another host with the same home, or on a file system without sockets is known only by its files.
//
// These are the calls of the socket, which also serves [pull.Checkpoints] and the journal. A keeper outlives updates of
// the program, so later releases must keep them.
const (
	keeperReport  = "report"  // an offset as in Poll → keeperView
	keeperLeave   = "leave"   // whether the whole run stops; stands for orders that can't be stored
	keeperRelease = "release" // Removal.UpTo; the node leaves, and the keeper drops a state up to that version
)

// callJournal is the request for the journal of a node.
const callJournal = CallFile + rundir.JournalName

// A keeperView is what a keeper knows.
type keeperView struct {
	State State  `json:"State"`
	Lines []byte `json:"Lines"` // as in Report

	// Lingers says why the keeper stays although its node has ended: the disk has rejected something. It is "" while the
	// node runs.
	Lingers string `json:"Lingers"`
	// InMemory is true if the keeper has a checkpoint or a part of the journal that the disk lacks.
	InMemory bool `json:"InMemory"`
}

// noLines is an offset beyond the end of lines.jsonl.
const noLines int64 = math.MaxInt64

// listen answers on the socket until stop is called. The caller holds the directory's lock.
func (k *keeper) listen() (stop func(), err error) {
	if err := files.IgnoreMissing(files.Remove(k.Dir.socket())); err != nil { // a killed keeper has left it
		return nil, err
	}
	listener, err := net.Listen("unix", k.Dir.socket())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background()) // it also answers while the node leaves
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			serving.Go(func() {
				defer conn.Close()
				<-pipe.Open(ctx, conn, conn, Silence, k.answer).Done()
			})
		}
	})
	return func() {
		_ = listener.Close() // a socket that is left does no harm
		cancel()
		serving.Wait()
	}, nil
}

func (k *keeper) answer(_ context.Context, r pipe.Request) ([]byte, error) {
	if p, name := pull.Of(r.Name); p == pull.Checkpoints {
		unsaved := k.unsaved.Load()
		if unsaved == nil {
			return pull.Answer(k.Dir.run().Checkpoints(), name, r.Offset, r.Length)
		}
		return unsaved.answer(name, r)
	}
	switch r.Name {
	case keeperReport:
		return answerJSON(r, func(offset int64) (any, error) { return k.view(offset) })
	case callJournal:
		return k.readJournal(r.Offset, r.Length)
	case keeperLeave:
		return answerJSON(r, func(stop bool) (any, error) { return nil, k.tellToLeave(stop) })
	case keeperRelease:
		return answerJSON(r, func(upTo uint64) (any, error) {
			k.releasedUpTo.Store(&upTo)
			return nil, nil
		})
	}
	return nil, fmt.Errorf("unknown call %q", r.Name)
}

// errNoSocket is the error of callKeeper if no process of this machine listens on the socket.
var errNoSocket = fmt.Errorf("%w: no keeper listens", pipe.ErrLost)

// callKeeper is the Peer of the directory's keeper.
func (d Dir) callKeeper(ctx context.Context, r pipe.Request) ([]byte, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", d.socket())
	if err != nil {
		return nil, fmt.Errorf("%w: %v", errNoSocket, err)
	}
	defer conn.Close()
	calls := pipe.Open(ctx, conn, conn, Silence, func(context.Context, pipe.Request) ([]byte, error) {
		return nil, errors.ErrUnsupported
	})
	defer calls.Close()
	return calls.Call(ctx, r)
}

// keeperPatience is how long a frozen keeper may delay a report.
const keeperPatience = 2 * time.Second

// askKeeper is like Peer.JSON, for a call that the directory's keeper answers at once.
func (d Dir) askKeeper(ctx context.Context, name string, body, result any) error {
	ctx, cancel := context.WithTimeout(ctx, keeperPatience)
	defer cancel()
	return Peer(d.callKeeper).JSON(ctx, name, body, result)
}

// An observation is a keeperView from the keeper itself, or else from its files.
type observation struct {
	keeperView
	active  bool // as in Report
	listens bool // a keeper listens on the socket, even if it does not answer
}

// observe describes the node. Its state is zero if the node has not ended and is not running, as after a crash. The
// lines begin at an offset.
func (d Dir) observe(ctx context.Context, o *Orders, offset int64) (seen observation, err error) {
	kept, err := d.isKept(Silence) // first, since a keeper writes its state before it unlocks
	if err != nil {
		return seen, err
	}
	unanswered := errNoSocket
	if kept {
		unanswered = d.askKeeper(ctx, keeperReport, offset, &seen.keeperView)
	}
	seen.listens = !errors.Is(unanswered, errNoSocket)
	if unanswered != nil {
		if seen.State, err = d.state(o); err != nil {
			return seen, err
		}
		seen.State.Unsaved = nil // only the keeper could send it
		seen.Lines, err = wholeLines(d.linesFile(), nil, offset)
	}
	seen.active = kept && seen.Lingers == ""
	if running := seen.active && !o.Hold; !running && !seen.State.Phase.Ended() {
		seen.State = State{Unsaved: seen.State.Unsaved}
	}
	return seen, err
}

// results describes the results that can be fetched from a directory, from the disk or from the keeper's memory.
// The caller has observed the state before, so that an ended node has saved.
func (d Dir) results(o *Orders, s State) (Saved, error) {
	saved, err := o.work().saved(d.run(), o)
	if s.Unsaved != nil && s.Unsaved.Newest > saved.Newest {
		return *s.Unsaved, err
	}
	return saved, err
}

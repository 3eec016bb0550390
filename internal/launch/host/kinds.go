package host

import (
	"context"

	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/rundir"
)

// kinds has the kinds of work, by Orders.Kind.
var kinds = map[string]work{
	"":         training{},
	SearchKind: searching{},
}

// work is what a machine does for a client.
type work interface {
	// seed copies what the work needs from the client. The caller holds the directory's lock.
	seed(ctx context.Context, s *session, seed Seed) error
	// run does the work. The phase is empty if ctx has ended before the work.
	run(ctx context.Context, k *keeper, o *Orders, last State) (Phase, error)
	// independent reports whether the machine could continue the running work alone.
	independent(k *keeper) bool
	// keepsUnsaved reports whether run passes a state that the disk rejects to the keeper. If not, the work must not be
	// ended on a disk that is known to be full.
	keepsUnsaved() bool
	// stop stops the work on all machines that this machine reaches. If it returns false, the context of run is ended.
	stop(ctx context.Context, o *Orders, s State, warn func(string)) bool
	// saved describes the results in a directory. It is called for each poll.
	saved(dir rundir.Dir, o *Orders) (Saved, error)
	// answer answers the calls that only this kind of work has.
	answer(ctx context.Context, dir rundir.Dir, r pipe.Request) ([]byte, error)
}

func (o *Orders) work() work { return kinds[o.Kind] }

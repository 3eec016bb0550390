package dispatch

import (
	"context"
	"log/slog"

	"github.com/dlnode/dlnode/internal/data/parts"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/launch/steer"
	"github.com/dlnode/dlnode/internal/rundir"
)

// kinds has the kinds of work, by record.Kind. Package host has the machines' side of each kind.
var kinds = map[string]kind{
	"":              {open: openRunResults, text: checkpointText},
	host.SearchKind: {open: openSearchResults, text: trialsText, spread: true},
}

type kind struct {
	open   func(rundir.Dir, *record, *slog.Logger) (results, error)
	text   func(step uint64) string // names the results up to a step, for messages
	spread bool                     // as in steer.Config
}

// results is what this computer has of some work. It needs neither the job file nor the data. Its methods are safe for
// concurrent use.
type results interface {
	// has reports whether this computer has all results of a machine. It is called for each report.
	has(host.Saved) bool
	// local describes the results on this computer.
	local() steer.Local
	// fetch copies the results of a machine. If it succeeds, has(saved) is true.
	fetch(ctx context.Context, from host.Peer, saved host.Saved, show func(host.Transfer)) error
	// fetchLogs updates the copies of the files that describe a node's progress. last is true for a command's last call.
	fetchLogs(ctx context.Context, from host.Peer, nodeDir rundir.Dir, last bool, show func(host.Transfer)) error
	// fetchKept copies the older checkpoints that the work would have kept on this computer.
	fetchKept(ctx context.Context, from host.Peer, show func(host.Transfer)) error
}

// A source has what the machines need to begin some work.
type source interface {
	// prepare is called before a machine is seeded, and returns host.Seed.Version.
	prepare() (version uint64, err error)
	// answer serves the requests of a machine that is being seeded.
	answer(context.Context, pipe.Request) ([]byte, error)
	// needs returns the bytes of memory and storage for a pod.
	needs(Kubernetes) (memory, storage int64)
	// probe returns nil unless the machines read the data from a bucket.
	probe() *parts.Probe
	// fingerprint identifies the work, whoever runs it.
	fingerprint() [32]byte
}

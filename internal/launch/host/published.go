package host

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/node/swarm"
	"github.com/dlnode/dlnode/internal/run"
)

// PublishedName is the name in pull.Start under which a client lists the public files that have pieces of the initial
// state, as the JSON of []hub.Published.
const PublishedName = "published"

// copyPublished takes as much of an initial state as it can from the files that the client lists. These are public, so
// the machine keeps their pieces for later runs. After a failure, or if the Hub is slow, the client sends the rest.
func (s *session) copyPublished(ctx context.Context, state *swarm.State, cfg swarm.Config) {
	var all []hub.Published
	text, err := s.client(ctx, pipe.Request{Name: pull.Start.Join(PublishedName).Name})
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if s.Bases != "" {
		cfg.Cache = swarm.Cache{Dir: s.Bases, Limit: run.PeersCache}
	}
	clientSpeed := sync.OnceValues(func() (float64, error) { return state.MeasureSpeed(ctx, cfg) })
	wait := &patience{clientSpeed: clientSpeed, left: mostHubLag}
	for i := 0; i < len(all) && err == nil; i++ {
		what := all[i].Model + "/" + all[i].File
		cfg.Progress = func(done, total int64) { s.show(Transfer{what, done, total}) }
		err = copyPublishedFile(ctx, state, cfg, all[i], wait)
	}
	if err != nil && ctx.Err() == nil {
		s.Log.Info("the client sends the weights that this machine has not downloaded", "error", err)
	}
}

func copyPublishedFile(
	ctx context.Context, state *swarm.State, cfg swarm.Config, file hub.Published, wait *patience,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r, err := file.Open(ctx)
	if err != nil {
		return err
	}
	var sums []checkpoint.Hash
	for _, piece := range file.Pieces {
		sums = append(sums, piece.Sum)
	}
	err = state.CopyFromOrigin(cfg, sums, func(i int) ([]byte, error) {
		read := func() ([]byte, error) { return r.Read(file.Pieces[i]) }
		return wait.await(read, func() { cancel(errSlowHub) })
	})
	if err != nil {
		err = cmp.Or(context.Cause(ctx), err)
	}
	return errors.Join(err, r.Close())
}

// A download may take some times as long as the client would need, since it also fills the cache. It may fall behind
// that pace only briefly.
const (
	mostHubSlowdown = 2
	mostHubLag      = 10 * time.Second
)

var errSlowHub = errors.New("the Hub is slower than the client")

// patience decides for how long a machine waits for the Hub.
type patience struct {
	clientSpeed func() (float64, error) // in bytes per second
	left        time.Duration           // of mostHubLag
}

// await reads a piece, and calls giveUp if that takes too long.
func (p *patience) await(read func() ([]byte, error), giveUp func()) ([]byte, error) {
	speed, err := p.clientSpeed()
	if err != nil {
		return nil, err
	}
	allowed := func(bytes int) time.Duration {
		return p.left + time.Duration(mostHubSlowdown*float64(bytes)/speed*float64(time.Second))
	}
	began := time.Now()
	defer time.AfterFunc(allowed(swarm.PieceBytes), giveUp).Stop()
	piece, err := read()
	p.left = min(allowed(len(piece))-time.Since(began), mostHubLag)
	return piece, err
}

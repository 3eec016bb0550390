package host

import (
	"context"
	"encoding/json"
	"errors"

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
// the machine keeps their pieces for later runs. After a failure, the client sends the rest.
func (s *session) copyPublished(ctx context.Context, state *swarm.State, cfg swarm.Config) {
	var all []hub.Published
	text, err := s.client(ctx, pipe.Request{Name: pull.Start.Join(PublishedName).Name})
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if s.Bases != "" {
		cfg.Cache = swarm.Cache{Dir: s.Bases, Limit: run.PeersCache}
	}
	for i := 0; i < len(all) && err == nil; i++ {
		what := all[i].Model + "/" + all[i].File
		cfg.Progress = func(done, total int64) { s.show(Transfer{what, done, total}) }
		err = copyPublishedFile(ctx, state, cfg, all[i])
	}
	if err != nil && ctx.Err() == nil {
		s.Log.Info("the client sends the weights that this machine cannot download", "error", err)
	}
}

func copyPublishedFile(ctx context.Context, state *swarm.State, cfg swarm.Config, file hub.Published) error {
	r, err := file.Open(ctx)
	if err != nil {
		return err
	}
	var sums []checkpoint.Hash
	for _, piece := range file.Pieces {
		sums = append(sums, piece.Sum)
	}
	err = state.CopyFromOrigin(cfg, sums, func(i int) ([]byte, error) { return r.Read(file.Pieces[i]) })
	return errors.Join(err, r.Close())
}

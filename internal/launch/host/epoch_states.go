package host

import (
	"context"
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/node/outbox"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/rundir"
)

// The calls for the states in Report.Offers.
const (
	callOffers    = "offers/"    // followed by a request for pull.Checkpoints
	callDropOffer = "drop-offer" // outbox.Offer
)

// CopyOffer copies and verifies a machine's offer, and passes it to the outbox.
func CopyOffer(ctx context.Context, from Peer, o outbox.Offer, to *outbox.Outbox, show func(Transfer)) error {
	if _, err := CopyCheckpoint(ctx, from.Under(callOffers), to.Dir(), o.Run, o.Version, show); err != nil {
		return err
	}
	return to.Take(o)
}

// DropOffer deletes a machine's offer, so that its node continues.
func DropOffer(ctx context.Context, at Peer, o outbox.Offer) error {
	return at.JSON(ctx, callDropOffer, o, nil)
}

// listOffers returns Report.Offers.
func listOffers(dir rundir.Dir, o *Orders) ([]outbox.Offer, error) {
	if !o.EpochStates {
		return nil, nil
	}
	offers, err := outbox.OpenOffers(checkpoint.OS(), dir.Checkpoints())
	if err != nil {
		return nil, err
	}
	return offers.List()
}

func (training) answer(_ context.Context, dir rundir.Dir, r pipe.Request) ([]byte, error) {
	if isForResults(r) {
		return answerResults(outbox.ResultsIn(dir.Checkpoints()), r)
	}
	offers, err := outbox.OpenOffers(checkpoint.OS(), dir.Checkpoints())
	if err != nil {
		return nil, err
	}
	if name, ok := strings.CutPrefix(r.Name, callOffers+pull.Checkpoints.Name); ok {
		return pull.Answer(offers.Store.Dir(), name, r.Offset, r.Length)
	}
	if r.Name == callDropOffer {
		return answerJSON(r, func(o outbox.Offer) (any, error) { return nil, offers.Drop(o) })
	}
	return nil, fmt.Errorf("unknown call %q", r.Name)
}

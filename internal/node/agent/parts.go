package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// This file has what a node does for a table that is read in place.

// lendRows implements supply.Lender.
func (p *peerData) lendRows(ctx context.Context, name string, off int64, dst []byte, check func(int) error) error {
	var n int
	return p.round(ctx, name, p.partOf(name, off, dst, check, &n))
}

// copyTestRows copies the test rows from the other nodes, after each signal of a.epochEnded. The final scores need all
// of them, and would otherwise download a row group for a few rows.
func (a *agent) copyTestRows(ctx context.Context) {
	for notify.Wait(ctx, a.epochEnded, 0) {
		switch err := a.task.Supply.Cache.BorrowTestRows(ctx); {
		case err == nil:
			return
		case !errors.Is(err, fs.ErrNotExist) && ctx.Err() == nil:
			a.log.Warn(fmt.Sprint("cannot copy the test rows: ", err))
		}
	}
}

// noteProgress tells copyTestRows of the moments at which other nodes are likely to have the test rows.
func (a *agent) noteProgress(c replica.Committed) {
	if c.Epoch == nil && c.Step != a.task.TotalSteps()*9/10 {
		return
	}
	select {
	case a.epochEnded <- struct{}{}:
	default:
	}
}

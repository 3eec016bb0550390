package parallel

import (
	"context"

	"golang.org/x/sync/errgroup"
)

// Workers calls work concurrently for the ranks 0 to n-1, and cancels the others at the first error. A single worker
// runs on the caller's goroutine, since waking a thread may take longer than the work.
func Workers(ctx context.Context, n int, work func(ctx context.Context, rank int) error) error {
	if n == 1 {
		return work(ctx, 0)
	}
	g, ctx := errgroup.WithContext(ctx)
	for rank := range n {
		g.Go(func() error { return work(ctx, rank) })
	}
	return g.Wait()
}

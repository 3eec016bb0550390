package host

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/internal/data/parts"
	"github.com/dlnode/dlnode/internal/format/objects"
	"github.com/dlnode/dlnode/internal/net/bucket"
)

// probeLimit is how long a bucket may take to answer CallProbe.
const probeLimit = 15 * time.Second

// probe answers CallProbe, with the AWS settings of this process.
func probe(ctx context.Context, p parts.Probe) (obstacle string) {
	ctx, cancel := context.WithTimeout(ctx, probeLimit)
	defer cancel()
	open := func(address string) (objects.Store, error) { return bucket.Open(address) }
	switch err := p.Check(ctx, parts.Options{Bucket: open}); {
	case err == nil:
		return ""
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fmt.Sprintf("no answer within %s: %v", probeLimit, err)
	default:
		return err.Error()
	}
}

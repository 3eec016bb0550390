package mirror_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/internal/testutil/testlog"
)

// A busyClient fails its first conditional writes.
type busyClient struct {
	*client
	failures int
}

func (c *busyClient) PutNew(ctx context.Context, name string, content []byte) error {
	if c.failures--; c.failures >= 0 {
		return errors.New("503 Service Unavailable")
	}
	return c.client.PutNew(ctx, name, content)
}

func TestABusyServiceKeepsItsConditionalWrites(t *testing.T) {
	const always = 1 << 30
	for _, failures := range []int{1, 2, 3, always} {
		synctest.Test(t, func(t *testing.T) {
			s, local, text := newService(), disk(t), &testlog.Text{}
			cfg := mirror.Config{Objects: &busyClient{s.client(), failures}, Log: slog.New(slog.NewTextHandler(text, nil))}
			m, err := mirror.Open(t.Context(), cfg)
			if err != nil {
				t.Fatal(err)
			}
			save(t, local, 1)
			m.Offer(local, run, 1)
			err = m.Close(closed())
			if err != nil || strings.Contains(text.String(), "conditional_writes=true") == (failures == always) {
				t.Errorf("after %d failures: %v\n%s", failures, err, text)
			}
			require(t, versionsOf(t, s), []uint64{1})
		})
	}
}

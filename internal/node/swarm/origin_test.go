package swarm

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
)

func TestOnlyWhatAnOriginLacksIsCopiedFromANode(t *testing.T) {
	t.Parallel()
	const adapterBytes, secondBytes = 4 * 2, 2 * 10
	whole, cache := Of(start(1)), Cache{Dir: t.TempDir(), Limit: startBytes}
	base := []checkpoint.Hash{whole.pieces[0].sum, whole.pieces[1].sum}
	for _, c := range []struct {
		name        string
		wrong       int // the piece that the origin has with other values
		reads, sent int64
	}{
		{"a wrong piece", 1, 2, secondBytes + adapterBytes},
		{"a cached piece", -1, 1, adapterBytes},
		{"all cached", -1, 0, adapterBytes},
	} {
		s, err := Empty(whole.index, 2*startBytes)
		if err != nil {
			t.Fatal(err)
		}
		var reads, sent int64
		cfg := Config{Cache: cache, Log: slog.New(slog.DiscardHandler), Progress: func(int64, int64) {}}
		err = s.CopyFromOrigin(cfg, base, func(i int) ([]byte, error) {
			if reads++; i == c.wrong {
				return make([]byte, secondBytes), nil
			}
			return whole.pieces[i].bytes(), nil
		})
		if (err != nil) != (c.wrong >= 0) {
			t.Errorf("%s: the error is %v", c.name, err)
		}

		cfg.Cache, cfg.Progress = Cache{}, func(done, _ int64) { sent = done }
		cfg.Peers = func() []string { return []string{"whole"} }
		cfg.Index = func(context.Context) ([]byte, error) { return whole.index, nil }
		cfg.Get = func(_ context.Context, _, name string, i int64) ([]byte, error) { return whole.Answer(name, i) }
		got, err := s.Copy(t.Context(), cfg)
		if err != nil || checkpoint.Digest(got) != checkpoint.Digest(start(1)) {
			t.Errorf("%s: the copy differs (%v)", c.name, err)
		}
		if reads != c.reads || sent != c.sent {
			t.Errorf("%s: %d pieces were read and %d bytes sent, want %d and %d", c.name, reads, sent, c.reads, c.sent)
		}
	}
}

func TestTheSpeedOfAPeerIsMeasuredWithTheLargestPiece(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const latency = 2 * time.Second
		whole, cfg := Of(start(1)), Config{Peers: func() []string { return []string{"whole"} }}
		sent := 0
		cfg.Get = func(_ context.Context, _, name string, i int64) ([]byte, error) {
			time.Sleep(latency)
			b, err := whole.Answer(name, i)
			sent += len(b)
			return b, err
		}
		speed, err := whole.MeasureSpeed(t.Context(), cfg)
		if want := PieceBytes / latency.Seconds(); speed != want || sent != PieceBytes || err != nil {
			t.Errorf("the speed is %g after %d bytes (%v), want %g after one piece", speed, sent, err, want)
		}
	})
}

package mirror

import (
	"context"
	"io"
	"time"

	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// silentAfter is how long a request may go without traffic before the service is named as silent. The request itself
// continues, and may take minutes to fail.
const silentAfter = 20 * time.Second

// traffic returns a number that grows while bytes move. Objects that buffer their uploads can count them by themselves.
func (m *Mirror) traffic() int64 {
	if counter, ok := m.cfg.Objects.(interface{ Traffic() int64 }); ok {
		return m.moved.Load() + counter.Traffic()
	}
	return m.moved.Load()
}

// watch reports the trouble if a request has no traffic for silentAfter, until done is called.
func (m *Mirror) watch() (done func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		seen, seenAt := m.traffic(), time.Now()
		for notify.Wait(ctx, nil, time.Second) {
			if now := m.traffic(); now != seen {
				seen, seenAt = now, time.Now()
			} else if time.Since(seenAt) >= silentAfter {
				m.setTrouble(&retry.SilenceError{Service: m.objects.String(), Limit: time.Since(seenAt)})
			}
		}
	}()
	return func() {
		cancel()
		<-ended
	}
}

// watchedObjects applies Mirror.watch to each request.
type watchedObjects struct {
	Objects
	m *Mirror
}

func (w watchedObjects) List(ctx context.Context, prefix string) ([]Object, error) {
	defer w.m.watch()()
	return w.Objects.List(ctx, prefix)
}

func (w watchedObjects) Get(ctx context.Context, name string, off int64) (io.ReadCloser, int64, error) {
	defer w.m.watch()()
	return w.Objects.Get(ctx, name, off)
}

func (w watchedObjects) Stat(ctx context.Context, name string) (int64, string, error) {
	defer w.m.watch()()
	return w.Objects.Stat(ctx, name)
}

func (w watchedObjects) Put(ctx context.Context, name string, content io.Reader, size int64, sum string) error {
	defer w.m.watch()()
	return w.Objects.Put(ctx, name, content, size, sum)
}

func (w watchedObjects) PutNew(ctx context.Context, name string, content []byte) error {
	defer w.m.watch()()
	return w.Objects.PutNew(ctx, name, content)
}

func (w watchedObjects) Delete(ctx context.Context, name string) error {
	defer w.m.watch()()
	return w.Objects.Delete(ctx, name)
}

func (w watchedObjects) DeleteParts(ctx context.Context, before time.Time, match func(string) bool) error {
	defer w.m.watch()()
	return w.Objects.DeleteParts(ctx, before, match)
}

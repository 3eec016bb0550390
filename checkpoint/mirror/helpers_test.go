package mirror_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/internal/testutil/memfs"
	"github.com/dlnode/dlnode/internal/testutil/testlog"
)

// service is an object storage in memory. Each user has a client of it.
type service struct {
	mu      sync.Mutex
	objects map[string]object
	plain   bool // doesn't know the condition of PutNew
	changes func(s *service)
}

type object struct {
	content  []byte
	sum      string
	modified time.Time
}

func newService() *service { return &service{objects: map[string]object{}} }

// client is the access of one process.
type client struct {
	*service
	left   int           // requests until the process dies; negative: it lives
	fail   func() error  // of each request; nil for none
	silent bool          // no request is answered
	delay  time.Duration // of each answer
	cut    int           // bytes after which a connection breaks that reads; 0: none does
}

func (s *service) client() *client { return &client{service: s, left: -1} }

var errDead = fmt.Errorf("this process is dead: %w", fs.ErrInvalid)

// request begins a request and locks the service, unless it fails.
func (c *client) request(ctx context.Context) error {
	if c.silent {
		<-ctx.Done()
	}
	time.Sleep(c.delay)
	if trace := httptrace.ContextClientTrace(ctx); trace != nil && c.fail == nil {
		trace.GotFirstResponseByte()
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if c.left == 0 {
		return errDead
	}
	c.left--
	if c.fail != nil {
		if err := c.fail(); err != nil {
			return err
		}
	}
	c.mu.Lock()
	return nil
}

func (c *client) changed() {
	if c.changes != nil {
		c.changes(c.service)
	}
}

func (c *client) String() string { return "mem://service" }

func (c *client) List(ctx context.Context, prefix string) (all []mirror.Object, err error) {
	if err := c.request(ctx); err != nil {
		return nil, err
	}
	defer c.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(c.objects)) {
		if o := c.objects[name]; strings.HasPrefix(name, prefix) {
			all = append(all, mirror.Object{Name: name, Size: int64(len(o.content)), Modified: o.modified})
		}
	}
	return all, nil
}

func (c *client) find(name string) (object, error) {
	o, ok := c.objects[name]
	if !ok {
		return o, &fs.PathError{Op: "get", Path: name, Err: fs.ErrNotExist}
	}
	return o, nil
}

func (c *client) Get(ctx context.Context, name string, off int64) (io.ReadCloser, int64, error) {
	if err := c.request(ctx); err != nil {
		return nil, 0, err
	}
	defer c.mu.Unlock()
	o, err := c.find(name)
	if err != nil {
		return nil, 0, err
	}
	rest := o.content[off:]
	var r io.Reader = bytes.NewReader(rest)
	if c.cut > 0 && c.cut < len(rest) {
		r = io.MultiReader(bytes.NewReader(rest[:c.cut]), broken{})
	}
	return io.NopCloser(r), int64(len(rest)), nil
}

// broken is a connection that breaks.
type broken struct{}

func (broken) Read([]byte) (int, error) { return 0, errors.New("connection reset") }

func (c *client) Stat(ctx context.Context, name string) (int64, string, error) {
	if err := c.request(ctx); err != nil {
		return 0, "", err
	}
	defer c.mu.Unlock()
	o, err := c.find(name)
	return int64(len(o.content)), o.sum, err
}

func (c *client) Put(ctx context.Context, name string, content io.Reader, size int64, sum string) error {
	text, err := io.ReadAll(content)
	if err != nil || int64(len(text)) != size {
		return fmt.Errorf("%d of %d bytes: %w", len(text), size, err)
	}
	if err := c.request(ctx); err != nil {
		return err
	}
	defer c.mu.Unlock()
	c.objects[name] = object{text, sum, time.Now()}
	c.changed()
	return nil
}

func (c *client) PutNew(ctx context.Context, name string, content []byte) error {
	if err := c.request(ctx); err != nil {
		return err
	}
	defer c.mu.Unlock()
	if _, ok := c.objects[name]; ok && !c.plain {
		return fs.ErrExist
	}
	c.objects[name] = object{content: content, modified: time.Now()}
	c.changed()
	return nil
}

func (c *client) Delete(ctx context.Context, name string) error {
	if err := c.request(ctx); err != nil {
		return err
	}
	defer c.mu.Unlock()
	delete(c.objects, name)
	c.changed()
	return nil
}

func (c *client) DeleteParts(ctx context.Context, _ time.Time, _ func(string) bool) error {
	if err := c.request(ctx); err != nil {
		return err
	}
	c.mu.Unlock()
	return nil
}

// --- checkpoints ---

var run = [32]byte{'T', 1, 2, 3}

func snapshot(version uint64) *checkpoint.Snapshot {
	x := float32(version)
	return &checkpoint.Snapshot{
		Trajectory: run, Transition: version, Step: version, Meta: []byte(`{"history":[]}`), Job: []byte(`{"seed":1}`),
		Model: []checkpoint.Tensor{{Name: "dense/kernel", Shape: []int{3}, Data: []float32{x, 1, 2}}},
		State: []checkpoint.Tensor{{Name: "adam/m", Shape: []int{2}, Data: []float32{x, 5}}},
	}
}

// disk returns an empty store.
func disk(t testing.TB) *checkpoint.Store {
	t.Helper()
	s, err := checkpoint.Open(memfs.NewDisk().Process(), "/run/checkpoints")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func save(t testing.TB, s *checkpoint.Store, versions ...uint64) {
	t.Helper()
	for _, v := range versions {
		if _, err := s.Save(snapshot(v)); err != nil {
			t.Fatal(err)
		}
	}
}

// open opens a mirror that keeps two checkpoints, and returns its log.
func open(t testing.TB, c *client) (*mirror.Mirror, *testlog.Text) {
	t.Helper()
	l := &testlog.Text{}
	m, err := mirror.Open(t.Context(), mirror.Config{Objects: c, Keep: 2, Log: slog.New(slog.NewTextHandler(l, nil))})
	if err != nil {
		t.Fatal(err)
	}
	return m, l
}

// closed returns a context that has ended: Close tries nothing twice.
func closed() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// versionsOf returns the versions that a reader finds in a service, and fails if one of them is corrupt.
func versionsOf(t testing.TB, s *service) (versions []uint64) {
	t.Helper()
	store, failed, err := mirror.Store(t.Context(), s.client())
	if err != nil {
		t.Fatal(err)
	}
	entries, err := store.List()
	if err != nil || failed() != nil {
		t.Fatal(err, failed())
	}
	for _, e := range entries {
		if err := errors.Join(e.Err, store.Verify(e.Path)); err != nil {
			t.Errorf("half: %v", err)
		}
		versions = append(versions, e.Transition)
	}
	return versions
}

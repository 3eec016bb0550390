package bucket_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/net/bucket"
	"github.com/dlnode/dlnode/internal/net/bucket/fakes3"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/retry"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// outageTime is longer than any limited retry.
const outageTime = 3 * time.Minute

// A fault is how a service answers during an outage.
type fault string

const (
	busy   fault = "busy"
	silent fault = "silent"
	cutOff fault = "cut off" // after the header
)

// A link leads to a service without a network, so that tests can use a fake clock.
type link struct {
	service *fakes3.Server
	probes  *fakes3.Server // has what an interrupted start leaves behind, which would change later listings
	fault   fault
	from    int    // the request with which the outage begins, from 1; 0 for none
	began   func() // called at that request

	mu       sync.Mutex
	requests int
	end      time.Time // of the outage
}

func newLink(s *fakes3.Server) *link {
	return &link{service: s, probes: &fakes3.Server{Bucket: s.Bucket}}
}

// count counts a request, and returns how long the outage still lasts.
func (l *link) count() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.requests++; l.requests == l.from {
		l.end = time.Now().Add(outageTime)
		l.began()
	}
	return time.Until(l.end)
}

func (l *link) RoundTrip(r *http.Request) (*http.Response, error) {
	left, w := l.count(), httptest.NewRecorder()
	if left > 0 && l.fault == silent {
		select {
		case <-r.Context().Done():
		case <-time.After(min(left, time.Minute)):
			return nil, os.ErrDeadlineExceeded
		}
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	if left > 0 && l.fault == busy {
		http.Error(w, "<Error><Code>SlowDown</Code></Error>", http.StatusServiceUnavailable)
		return w.Result(), nil
	}
	if r = r.Clone(r.Context()); r.Body == nil {
		r.Body = http.NoBody
	}
	if strings.Contains(r.URL.String(), ".probe-access") {
		l.probes.ServeHTTP(w, r)
	} else {
		l.service.ServeHTTP(w, r)
	}
	answer := w.Result()
	if left > 0 && r.Method == http.MethodGet && answer.StatusCode < http.StatusBadRequest {
		answer.Body = io.NopCloser(iotest.ErrReader(io.ErrUnexpectedEOF))
	}
	return answer, nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A machine has an empty disk, and a job whose data and checkpoints are in a bucket.
type machine struct {
	dir     string
	job     *job.Job
	env     dataset.Env
	uploads mirror.Config
}

const restOfJob = `
model: [dense: {units: 2, activation: softmax}]
loss: sparse_categorical_crossentropy
batch: {global: 20, microbatch: 20}
`

func newMachine(t *testing.T, l *link, data string) machine {
	dir := t.TempDir()
	path := filepath.Join(dir, "job.yaml")
	must(t, os.WriteFile(path, []byte("data: "+data+restOfJob), 0o600))
	j, err := job.Load(path)
	must(t, err)
	objects, err := bucket.OpenThrough(l, fakes3.Key, "s3://models/run")
	must(t, err)
	env := dataset.Env{CacheDir: filepath.Join(dir, "cache"), KeepDir: filepath.Join(dir, "kept")}
	env.Buckets = func(address string) (dataset.Source, error) {
		b, err := bucket.OpenThrough(l, fakes3.Key, address)
		return bucket.Source{Bucket: b}, err
	}
	return machine{filepath.Join(dir, "run"), j, env, mirror.Config{Objects: objects}}
}

func (m machine) train(t *testing.T) {
	uploads, err := mirror.Open(t.Context(), m.uploads)
	must(t, err)
	alone := cluster.Config{Name: "a", Bind: "127.0.0.1:0"}
	cfg := train.Config{Job: m.job, Data: m.env, Dir: m.dir, Mirror: uploads, Threads: 1, Gossip: alone}
	_, err = train.Run(t.Context(), cfg)
	must(t, errors.Join(err, uploads.Close(t.Context())))
}

// start makes the requests of a node before its first step. It describes the run and the checkpoints that it has found.
func (m machine) start(ctx context.Context) (string, error) {
	uploads, err := mirror.Open(ctx, m.uploads)
	if err != nil {
		return "", err
	}
	ended, end := context.WithCancel(ctx)
	end()
	defer uploads.Close(ended) // the bucket already has all checkpoints
	loader := run.Loader{Env: m.env, Remote: m.uploads.Store}
	origin, err := loader.FindOrigin(ctx, m.job, m.dir, "")
	if err != nil {
		return "", err
	}
	p, err := loader.Prepare(ctx, m.job, origin)
	if err != nil {
		return "", err
	}
	defer p.Close()
	local, err := checkpoint.Open(checkpoint.OS(), m.dir)
	if err != nil {
		return "", err
	}
	corrupt, err := uploads.Restore(ctx, local, p.Task.Trajectory, func(checkpoint.Run) bool { return false })
	if err != nil {
		return "", err
	}
	versions, err := local.Versions(p.Task.Trajectory)
	return fmt.Sprintf("run %x, versions %v, corrupt %v", p.Task.Trajectory, versions, corrupt), err
}

func addDay(t *testing.T, s *fakes3.Server, day int) {
	const rows = 40
	part, err := parquetfile.Encode(parquetfile.ClickLog(day*rows, (day+1)*rows), rows)
	must(t, err)
	s.Add(fmt.Sprintf("log/dt=2026-01-%02d/part.parquet", day), part)
}

func addPacked(t *testing.T, s *fakes3.Server) {
	m := newMachine(t, nil, "{synthetic: {samples: 40, test_samples: 4, features: 3, classes: 2}}")
	must(t, dataset.Pack(t.Context(), m.job.Data.(dataset.Spec), m.env, m.dir))
	must(t, fs.WalkDir(os.DirFS(m.dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(m.dir, name))
		s.Add("packed/"+name, content)
		return err
	}))
}

func TestAnOutageMayBeginAtEachRequestOfAStart(t *testing.T) {
	const table = "{csv: {path: 's3://models/log', in_place: true, partitions: true, target: y, " +
		"ignore: [dt, n, user, price]%s}}\nshuffle: shards"
	for name, data := range map[string]string{
		"packed":   "{packed: {path: 's3://models/packed'}}",
		"in place": fmt.Sprintf(table, ""),
		"periods":  fmt.Sprintf(table, ", periods: {by: [dt], rows: 40, fit_until: '2026-01-01'}"),
	} {
		s := &fakes3.Server{Bucket: "models"}
		addPacked(t, s)
		addDay(t, s, 1)
		addDay(t, s, 2)
		t.Run(name+", new", func(t *testing.T) { failEachRequest(t, s, data) })
		newMachine(t, newLink(s), data).train(t)
		addDay(t, s, 3) // a start that overlooks the checkpoints now begins another run
		t.Run(name+", resumed", func(t *testing.T) { failEachRequest(t, s, data) })
	}
}

// A trial is a start during an outage.
type trial struct {
	fault                    fault
	isPatient, isInterrupted bool
}

// failEachRequest begins an outage at each request of a start. The short test takes only one trial for each.
func failEachRequest(t *testing.T, s *fakes3.Server, data string) {
	sound := newLink(s)
	want, err := newMachine(t, sound, data).start(t.Context())
	must(t, err)
	t.Logf("%d requests give %s", sound.requests, want)
	trials := []trial{
		{fault: busy, isPatient: true}, {fault: silent, isPatient: true}, {fault: cutOff, isPatient: true},
		{fault: busy, isPatient: true, isInterrupted: true}, {fault: busy},
	}
	for from := 1; from <= sound.requests; from++ {
		for i := range longtest.Or(1, len(trials)) {
			c := trials[(from+i)%len(trials)]
			synctest.Test(t, func(t *testing.T) {
				l := newLink(s)
				l.fault, l.from = c.fault, from
				if err := c.check(t, l, data, want); err != nil {
					t.Errorf("request %d, %+v: %v", from, c, err)
				}
			})
		}
	}
}

// check returns an error unless a start ends as without the outage, or with a transient error if it must not wait.
func (c trial) check(t *testing.T, l *link, data, want string) error {
	const interruptAfter = outageTime - 20*time.Second
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	l.began = func() {
		if c.isInterrupted {
			time.AfterFunc(interruptAfter, cancel)
		}
	}
	var text strings.Builder
	m, log := newMachine(t, l, data), slog.New(slog.NewTextHandler(&text, nil))
	m.env.Log, m.uploads.Log = log, log
	if c.isPatient {
		ctx = retry.WithPatience(ctx, log)
	}
	began := time.Now()
	got, err := m.start(ctx)
	synctest.Wait() // for timers that log
	switch hasWaited := time.Since(began) >= outageTime; {
	case hasWaited && c.isInterrupted:
		return errors.New("the wait cannot be interrupted")
	case hasWaited && !strings.Contains(text.String(), "waiting for "):
		return errors.New("the wait is not reported")
	case hasWaited && c.fault == busy && !strings.Contains(text.String(), "SlowDown"):
		return errors.New("the cause of the wait is not reported")
	case err == nil && got != want:
		return fmt.Errorf("got %s, want %s", got, want)
	case c.isInterrupted && errors.Is(err, context.Canceled), retry.IsTransient(err) && (c.isInterrupted || !c.isPatient):
		return nil
	}
	return err
}

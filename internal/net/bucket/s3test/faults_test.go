package s3test

import (
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/internal/net/bucket"
	"github.com/dlnode/dlnode/internal/testutil/memfs"
)

// faulty passes requests on to a service. It answers some itself with 503, delays some, and cuts connections, before or after the
// service has done what was asked.
func faulty(t *testing.T, service string, faults *atomic.Int32) string {
	t.Helper()
	to, err := url.Parse(service)
	if err != nil {
		t.Fatal(err)
	}
	pass := &httputil.ReverseProxy{ErrorLog: log.New(io.Discard, "", 0), Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(to)
		r.Out.Host = r.In.Host // which is signed
	}}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		kind := rand.IntN(16)
		if kind < 4 {
			faults.Add(1)
		}
		switch kind {
		case 0:
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		case 1:
			panic(http.ErrAbortHandler) // cuts the connection
		case 2:
			time.Sleep(200 * time.Millisecond)
		case 3:
			pass.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		pass.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// TestFaultsBetweenLoseNothing copies checkpoints through a bad network, and then reads them through it.
func TestNetworkFaultsLoseNothing(t *testing.T) {
	serve(t)
	var faults atomic.Int32
	t.Setenv("AWS_ENDPOINT_URL", faulty(t, os.Getenv("AWS_ENDPOINT_URL"), &faults))
	objects, err := bucket.Open(address)
	if err != nil {
		t.Fatal(err)
	}
	local, err := checkpoint.Open(memfs.NewDisk().Process(), "/run")
	if err != nil {
		t.Fatal(err)
	}
	const last = 10
	var run [32]byte
	for v := uint64(1); v <= last; v++ {
		m, err := mirror.Open(t.Context(), mirror.Config{Objects: objects, Keep: keep})
		if err != nil {
			t.Fatal(err)
		}
		snap := snapshot(v)
		run = snap.Trajectory
		if _, err := local.Save(snap); err != nil {
			t.Fatal(err)
		}
		m.Offer(local, run, v)
		if err := m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if found := verified(t); found[len(found)-1] != v {
			t.Fatalf("the bucket has %v, want %d", found, v)
		}
	}
	t.Logf("%d checkpoints copied and read in spite of %d faults", last, faults.Load())
}

package main

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/dlnode/dlnode/internal/net/bucket/fakes3"
)

// bucket NAME [DIR] starts an object storage with a bucket, which has the files of a directory, and sets the variables by which
// programs find it. While the file "full" exists, the bucket rejects checkpoints. While the file "busy" exists,
// it throttles all requests.
func startBucket(ts *testscript.TestScript, args []string) {
	service := &fakes3.Server{Bucket: args[0]}
	if len(args) == 2 {
		dir := os.DirFS(ts.MkAbs(args[1]))
		ts.Check(fs.WalkDir(dir, ".", func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			content, err := fs.ReadFile(dir, path)
			service.Add(filepath.ToSlash(path), content)
			return err
		}))
	}
	rejectUploads(ts, service)
	server := httptest.NewServer(throttled(ts, service))
	ts.Defer(server.Close)
	ts.Setenv("AWS_ENDPOINT_URL", server.URL)
	ts.Setenv("AWS_ACCESS_KEY_ID", fakes3.Key)
	ts.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
}

// throttled answers in place of a service while the file "busy" exists. Each answer adds an x to the file "throttled".
func throttled(ts *testscript.TestScript, service http.Handler) http.HandlerFunc {
	busy, tally := ts.MkAbs("busy"), ts.MkAbs("throttled")
	var requests atomic.Int32
	return func(w http.ResponseWriter, r *http.Request) {
		if _, err := os.Stat(busy); err != nil {
			service.ServeHTTP(w, r)
		} else if err := os.WriteFile(tally, []byte(strings.Repeat("x", int(requests.Add(1)))), 0o644); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
		} else {
			http.Error(w, "<Error><Code>SlowDown</Code></Error>", http.StatusServiceUnavailable)
		}
	}
}

// rejectUploads makes a service reject all uploads but probes while the file "full" exists. Then it creates the file "refused".
func rejectUploads(ts *testscript.TestScript, service *fakes3.Server) {
	full, refused := ts.MkAbs("full"), ts.MkAbs("refused")
	service.Before = func(w http.ResponseWriter, r *http.Request) bool {
		if _, err := os.Stat(full); err != nil || r.Method != http.MethodPut || strings.Contains(r.URL.Path, ".probe-access/") {
			return false
		}
		if err := os.WriteFile(refused, nil, 0o644); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return true
		}
		http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
		return true
	}
}

// await FILE [TEXT] waits until a file exists, and contains a text. Its name may be a pattern.
func await(ts *testscript.TestScript, args []string) {
	poll(ts, strings.Join(args, ": "), func() bool {
		found, _ := filepath.Glob(ts.MkAbs(args[0]))
		return len(found) > 0 && (len(args) == 1 || strings.Contains(ts.ReadFile(found[0]), args[1]))
	})
}

package download

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/data/httprange"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// source is a place that may have the files.
type source interface {
	// String names the source in errors and progress.
	String() string
	// open returns the unverified contents of a file, starting at offset from, or at 0 if the source does not support offsets. Reading
	// fails soon after ctx is canceled.
	open(ctx context.Context, f File, from int64) (body io.ReadCloser, at int64, err error)
}

const (
	moduleLimit = 2 * time.Minute  // for the go command, which retries indefinitely
	mirrorStall = 20 * time.Second // without receiving a byte, including headers
)

// moduleSource reads files from a Go module, which the user's go command downloads with the user's proxy and credentials.
type moduleSource struct {
	module Module
	limit  time.Duration

	asked bool   // the go command was run; dir and err are its result
	dir   string // of the module
	err   error
}

func (m *moduleSource) String() string {
	return "go module " + m.module.Path + "@" + m.module.Version
}

func (m *moduleSource) open(ctx context.Context, f File, _ int64) (io.ReadCloser, int64, error) {
	if !m.asked {
		m.dir, m.err = m.download(ctx)
		m.asked = true
	}
	if m.err != nil {
		return nil, 0, m.err
	}
	in, err := os.Open(filepath.Join(m.dir, filepath.FromSlash(m.module.Dir), f.Name))
	return in, 0, err
}

// download returns the directory of the module in the module cache.
func (m *moduleSource) download(ctx context.Context) (dir string, err error) {
	goTool, err := exec.LookPath("go")
	if err != nil {
		return "", errors.New("no go command on the PATH")
	}
	// In the working directory the go command would read a go.mod or go.work.
	work, err := os.MkdirTemp("", "dlnode-module-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, files.RemoveAll(work)) }()
	ctx, cancel := context.WithTimeoutCause(ctx, m.limit, fmt.Errorf("go mod download took more than %v", m.limit))
	defer cancel()
	cmd := exec.CommandContext(ctx, goTool, "mod", "download", "-json", m.module.Path+"@"+m.module.Version)
	cmd.Dir = work
	cmd.Env = moduleEnv(cmd.Environ())
	cmd.WaitDelay = 2 * time.Second // its children (git) may hold the pipes open after it is killed
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err = cmd.Run()
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	return parseModule(stdout.Bytes(), stderr.String(), err)
}

// parseModule reads the output of go mod download -json. Some errors are in it, others (no
// GOPATH, bad flags) on standard error.
func parseModule(stdout []byte, stderr string, ran error) (dir string, err error) {
	var answer struct{ Dir, Error string }
	parsed := json.Unmarshal(stdout, &answer)
	switch {
	case answer.Error != "":
		return "", errors.New(answer.Error)
	case ran != nil:
		return "", fmt.Errorf("go mod download: %w: %s", ran, oneLine(stderr))
	case parsed != nil:
		return "", fmt.Errorf("go mod download: invalid output: %w", parsed)
	case answer.Dir == "":
		return "", errors.New("go mod download: the output contains no directory")
	}
	return answer.Dir, nil
}

// oneLine shortens the output of a command to one line.
func oneLine(s string) string {
	s = strings.Join(strings.Fields(s), " ")
	if len(s) > 400 {
		s = s[:400] + "…"
	}
	return s
}

// moduleEnv returns the user's environment without the settings that make the go command look for a main module. GOFLAGS keeps its
// other flags, such as -modcacherw. It must not be empty, or the value stored by `go env -w` would apply.
func moduleEnv(env []string) []string {
	flags := []string{"-mod=mod"}
	for _, kv := range env {
		value, ok := strings.CutPrefix(kv, "GOFLAGS=")
		if !ok {
			continue
		}
		flags = flags[:1] // the last setting counts
		for _, f := range strings.Fields(value) {
			if name := strings.TrimLeft(f, "-'\""); !strings.HasPrefix(name, "mod=") && !strings.HasPrefix(name, "modfile=") {
				flags = append(flags, f)
			}
		}
	}
	return append(env, "GOFLAGS="+strings.Join(flags, " "), "GO111MODULE=on", "GOWORK=off")
}

// mirrorSource downloads files from a web server, at the base URL plus the file name.
type mirrorSource struct {
	base   string
	client httprange.Client
}

func newMirrorSource(base string, stall time.Duration) *mirrorSource {
	t := http.DefaultTransport.(*http.Transport).Clone()
	// Files are .gz. If compression were requested, a server could declare it as their
	// Content-Encoding, and net/http would unpack them.
	t.DisableCompression = true
	t.DisableKeepAlives = true // a dataset has a few large files, and no connection must outlive them
	return &mirrorSource{strings.TrimSuffix(base, "/") + "/", httprange.Client{HTTP: &http.Client{Transport: t}, Stall: stall}}
}

func (m *mirrorSource) String() string { return urls.HideSecrets(m.base) }

// open implements source. If the server supports ranges but rejects this one, its file has changed since the download started, and
// the error is corruptError.
func (m *mirrorSource) open(ctx context.Context, f File, from int64) (io.ReadCloser, int64, error) {
	resp, err := m.client.Get(ctx, m.base+f.Name, from, 0)
	if err != nil {
		return nil, 0, err
	}
	span := resp.Header.Get("Content-Range")
	switch {
	case resp.StatusCode == http.StatusOK:
		return resp.Body, 0, nil
	case resp.StatusCode == http.StatusPartialContent && from > 0 && strings.HasPrefix(span, fmt.Sprintf("bytes %d-", from)):
		return resp.Body, from, nil
	}
	err = httprange.StatusError(resp)
	if resp.StatusCode == http.StatusPartialContent || resp.StatusCode == http.StatusRequestedRangeNotSatisfiable {
		err = corruptError{fmt.Errorf("%w for a request from byte %d, with Content-Range %q", err, from, span)}
	}
	return nil, 0, errors.Join(err, resp.Body.Close())
}

// localSource reads local files: a single file of any name, or the files in a directory.
type localSource string

func (l localSource) String() string { return string(l) }

func (l localSource) open(_ context.Context, f File, _ int64) (io.ReadCloser, int64, error) {
	path := string(l)
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		path = filepath.Join(path, f.Name)
	}
	in, err := os.Open(path)
	return in, 0, err
}

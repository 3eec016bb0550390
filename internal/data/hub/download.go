package hub

import (
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/download"
)

// download adds a file to the snapshot. It resumes an interrupted download, and retries until several attempts in a row
// get no further.
func (r *repository) download(ctx context.Context, name string, f file) error {
	link, blob := r.snapshot(name), filepath.Join(r.dir, "blobs", f.checksum())
	t := &download.Transfer{Path: blob, Part: blob + ".incomplete", Size: f.Size, Check: f.verify, Patience: 10 * time.Minute}
	t.Progress = func(done int64) {
		if r.env.Progress != nil {
			r.env.Progress(dataset.Progress{Doing: "fetching", Source: r.id, File: name, Done: done, Total: f.Size})
		}
	}
	t.Private = r.hasCredentials() && !r.isPublic(ctx)
	var host string // that has sent the last response
	t.Open = func(from int64) (io.ReadCloser, int64, error) {
		resp, err := r.getFile(ctx, name, from)
		if err != nil {
			return nil, 0, err
		} else if resp.StatusCode != http.StatusPartialContent {
			from = 0
		}
		host = resp.Request.URL.Host
		return resp.Body, from, nil
	}
	if err := os.MkdirAll(filepath.Dir(link), 0o777); err != nil {
		return fmt.Errorf("cannot write to the Hugging Face cache (set HF_HOME to a writable directory): %w", err)
	}
	release, err := t.Lock(ctx, filepath.Join(r.cache, ".locks", filepath.Base(r.dir), f.checksum()+".lock"), r.env.Log.With("model", r.id, "file", name))
	if err != nil {
		return err
	}
	defer release()            // a later download removes what is left
	if hasSize(link, f.Size) { // another process has downloaded it
		return nil
	}
	var reached int64
	advance := func() error {
		if err := checkSpace(t.Part, f.Size); err != nil {
			return err
		}
		err := t.Run(ctx)
		broken, interrupted := errors.AsType[download.InterruptedError](err)
		switch {
		case !interrupted:
			return err
		case broken.Done > reached:
			reached = broken.Done
			return nil
		}
		return fmt.Errorf("%s stopped sending %w", r.server(host), err)
	}
	isInterrupted := func(err error) bool { return errors.As(err, new(download.InterruptedError)) }
	for !hasSize(blob, f.Size) {
		if err := r.persist(ctx, isInterrupted, advance); isInterrupted(err) {
			return fmt.Errorf("%w; the same command resumes the download", err)
		} else if err != nil {
			return err
		}
	}
	return linkTo(blob, link)
}

// getFile requests a file of the commit from an offset.
func (r *repository) getFile(ctx context.Context, name string, from int64) (*http.Response, error) {
	return r.get(ctx, r.endpoint.JoinPath(r.id, "resolve", r.commit, (&url.URL{Path: name}).EscapedPath()).String(), from, r.timeout)
}

// verify compares content with the file's checksum.
func (f file) verify(content io.Reader) error {
	h := sha256.New()
	if f.SHA256 == "" {
		h = sha1.New()
		fmt.Fprintf(h, "blob %d\x00", f.Size)
	}
	if _, err := io.Copy(h, content); err != nil {
		return err
	}
	if got := hex.EncodeToString(h.Sum(nil)); got != f.checksum() {
		return fmt.Errorf("the download is corrupt: its checksum is %s, expected %s", got, f.checksum())
	}
	return nil
}

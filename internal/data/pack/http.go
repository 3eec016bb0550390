package pack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/data/httprange"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// HTTP is a Source on a web server that supports range requests.
type HTTP struct {
	Base    string        // URL of the directory
	Client  *http.Client  // nil means http.DefaultClient
	Timeout time.Duration // per request; 0 means one minute
	Retry   time.Duration // delay before the first retry, doubled for each further one; 0 means 200 ms
}

// String returns the URL without its credentials.
func (h *HTTP) String() string { return urls.HideSecrets(strings.TrimSuffix(h.Base, "/")) }

// Whole implements Source.
func (h *HTTP) Whole(ctx context.Context, name string, limit int64, check func([]byte) error) (text []byte, err error) {
	err = h.try(ctx, name, 0, 0, func(resp *http.Response) error {
		if text, err = io.ReadAll(io.LimitReader(resp.Body, limit+1)); err != nil {
			return retry.Transient(err)
		}
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("the server returned %s, want 200 OK", resp.Status)
		}
		if int64(len(text)) > limit {
			return fmt.Errorf("more than %d bytes", limit)
		}
		return check(text)
	})
	return text, err
}

// Part implements Source.
func (h *HTTP) Part(ctx context.Context, name string, off int64, dst []byte, check func(int) error) (int, error) {
	return len(dst), h.try(ctx, name, off, len(dst), func(resp *http.Response) error {
		if resp.StatusCode == http.StatusOK {
			return errors.New("the server returned the whole file; it must support range requests")
		}
		if resp.StatusCode != http.StatusPartialContent {
			return fmt.Errorf("the server returned %s, want 206 Partial Content", resp.Status)
		}
		n, err := io.ReadFull(resp.Body, dst)
		if err != nil {
			err = fmt.Errorf("after %d of %d bytes: %w", n, len(dst), err)
			if int64(n) == resp.ContentLength { // the file is too short
				return err
			}
			return retry.Transient(err)
		}
		return check(n)
	})
}

// try retries a request for n bytes from off, or for the whole file if n is 0, until use accepts the response.
func (h *HTTP) try(ctx context.Context, name string, off int64, n int, use func(*http.Response) error) error {
	policy := retry.Briefly(cmp.Or(h.Retry, 200*time.Millisecond))
	return retry.Await(ctx, "data", func() error {
		return policy.Do(ctx, func() error { return h.once(ctx, name, off, n, use) })
	})
}

func (h *HTTP) once(ctx context.Context, name string, off int64, n int, use func(*http.Response) error) error {
	limit := cmp.Or(h.Timeout, time.Minute)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no response within %v", limit))
	defer cancel()
	identity := http.Header{"Accept-Encoding": {"identity"}} // offsets refer to the uncompressed file
	client := httprange.Client{HTTP: cmp.Or(h.Client, http.DefaultClient), Header: identity}
	resp, err := client.Get(ctx, strings.TrimSuffix(h.Base, "/")+"/"+name, off, int64(n))
	if err != nil {
		return err
	}
	defer resp.Body.Close() // only read from
	if resp.StatusCode == http.StatusNotFound || resp.StatusCode == http.StatusGone {
		return fmt.Errorf("the server returned %s: %w", resp.Status, os.ErrNotExist)
	}
	if resp.StatusCode >= http.StatusBadRequest {
		return httprange.StatusError(resp)
	}
	return use(resp)
}

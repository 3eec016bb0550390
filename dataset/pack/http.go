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
)

// HTTP is a Source on a web server that supports range requests.
type HTTP struct {
	Base    string        // URL of the directory
	Client  *http.Client  // nil means http.DefaultClient
	Timeout time.Duration // per request; 0 means one minute
	Retry   time.Duration // delay before the first retry, doubled for each further one; 0 means 200 ms
}

// attempts is the maximum number of attempts per request.
const attempts = 4

// finalError marks an error that must not be retried.
type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

func final(err error) error {
	if err == nil {
		return nil
	}
	return finalError{err}
}

func (h *HTTP) String() string { return strings.TrimSuffix(h.Base, "/") }

// Whole implements Source.
func (h *HTTP) Whole(ctx context.Context, name string, limit int64, check func([]byte) error) (text []byte, err error) {
	err = h.try(ctx, name, "", func(resp *http.Response) error {
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("the server returned %s, want 200 OK", resp.Status)
		}
		text, err = io.ReadAll(io.LimitReader(resp.Body, limit+1))
		if err == nil && int64(len(text)) > limit {
			return finalError{fmt.Errorf("more than %d bytes", limit)}
		}
		if err == nil {
			err = final(check(text))
		}
		return err
	})
	return text, err
}

// Part implements Source.
func (h *HTTP) Part(ctx context.Context, name string, off int64, dst []byte, check func(int) error) (int, error) {
	last := off + int64(len(dst)) - 1
	return len(dst), h.try(ctx, name, fmt.Sprintf("bytes=%d-%d", off, last), func(resp *http.Response) error {
		if resp.StatusCode == http.StatusOK {
			return finalError{errors.New("the server returned the whole file; it must support range requests")}
		}
		if resp.StatusCode != http.StatusPartialContent {
			return fmt.Errorf("the server returned %s, want 206 Partial Content", resp.Status)
		}
		n, err := io.ReadFull(resp.Body, dst)
		if err != nil {
			return fmt.Errorf("after %d of %d bytes: %w", n, len(dst), err)
		}
		return final(check(n))
	})
}

// try retries a request until use accepts the response.
func (h *HTTP) try(ctx context.Context, name, span string, use func(*http.Response) error) error {
	pause := cmp.Or(h.Retry, 200*time.Millisecond)
	for n := 1; ; n++ {
		err := h.once(ctx, name, span, use)
		if err == nil || ctx.Err() != nil || n == attempts || errors.As(err, new(finalError)) {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
		pause *= 2
	}
}

func (h *HTTP) once(ctx context.Context, name, span string, use func(*http.Response) error) error {
	limit, client := cmp.Or(h.Timeout, time.Minute), cmp.Or(h.Client, http.DefaultClient)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no response within %v", limit))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, h.String()+"/"+name, nil)
	if err != nil {
		return finalError{err}
	}
	req.Header.Set("Accept-Encoding", "identity") // offsets refer to the uncompressed file
	if span != "" {
		req.Header.Set("Range", span)
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close() // only read from
	if resp.StatusCode == http.StatusNotFound || resp.StatusCode == http.StatusGone {
		return finalError{fmt.Errorf("the server returned %s: %w", resp.Status, os.ErrNotExist)}
	}
	if resp.StatusCode/100 == 4 && resp.StatusCode != http.StatusTooManyRequests {
		return finalError{fmt.Errorf("the server returned %s", resp.Status)}
	}
	return use(resp)
}

// Package httprange requests a file or a range of its bytes from a web server, and gives up on a server that stalls.
// It marks transient errors, and its callers decide when to retry.
package httprange

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/url"
	"time"

	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// Client sends requests.
type Client struct {
	HTTP   *http.Client
	Header http.Header   // of every request; may be nil
	Stall  time.Duration // a request fails after this long without receiving a byte, including headers; 0 means never
}

// Get requests n bytes of a file from an offset, or all of the rest if n is 0. The server may ignore the range. The caller must close the
// body of the response. If the request stalls or ctx is canceled, Get and the body return the cause.
func (c Client) Get(ctx context.Context, address string, from, n int64) (*http.Response, error) {
	req, err := c.request(address, from, n)
	if err != nil {
		return nil, withoutSecrets(err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	body := &watchedBody{ctx: ctx, cancel: cancel, stall: cmp.Or(c.Stall, math.MaxInt64)}
	body.timer = time.AfterFunc(body.stall, func() { cancel(fmt.Errorf("no data received for %v", c.Stall)) })
	resp, err := c.HTTP.Do(req.WithContext(ctx))
	if err != nil {
		defer body.stop()
		err = withoutSecrets(err)
		isRedirectLoop := resp != nil // no other error comes with a response, whose body is closed
		if isRedirectLoop || retry.IsMisconfigured(err) {
			return nil, err
		}
		return nil, retry.Transient(body.cause(err))
	}
	body.body, resp.Body = resp.Body, body
	return resp, nil
}

// withoutSecrets hides the secrets of the URL in an error. Package net/http hides at most its password.
func withoutSecrets(err error) error {
	if at, ok := errors.AsType[*url.Error](err); ok {
		at.URL = urls.HideSecrets(at.URL)
	}
	return err
}

// StatusError returns the error for a response with an unexpected status.
func StatusError(resp *http.Response) error {
	err := fmt.Errorf("the server returned %s", resp.Status)
	if retry.IsBusy(resp.StatusCode) {
		return retry.Transient(err)
	}
	return err
}

func (c Client) request(address string, from, n int64) (*http.Request, error) {
	req, err := http.NewRequest(http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	maps.Copy(req.Header, c.Header)
	if n > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", from, from+n-1))
	} else if from > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", from))
	}
	return req, nil
}

// watchedBody is a response body that is canceled if no data arrives for too long.
type watchedBody struct {
	body   io.ReadCloser
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
	stall  time.Duration
}

func (b *watchedBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.stall)
	n, err := b.body.Read(p)
	if err != nil && err != io.EOF {
		err = b.cause(err)
	}
	return n, err
}

// cause returns why the request was canceled, or err if it was not.
func (b *watchedBody) cause(err error) error { return cmp.Or(context.Cause(b.ctx), err) }

func (b *watchedBody) stop() {
	b.timer.Stop()
	b.cancel(nil)
}

func (b *watchedBody) Close() error {
	defer b.stop()
	return b.body.Close()
}

package hub

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"time"

	"github.com/dlnode/dlnode/internal/data/httprange"
)

// TransientError means that the Hub gave no usable answer, and that a later attempt may succeed.
type TransientError struct {
	error
	retry bool          // an attempt within seconds may succeed
	wait  time.Duration // that the Hub has asked for; negative if it has not
}

func (e TransientError) Unwrap() error { return e.error }

// RoundTrip adds the token to requests for the endpoint. The Hub redirects downloads to other hosts, which must not see the token.
// The rule of http.Client would still send it to subdomains and to other ports.
func (s settings) RoundTrip(req *http.Request) (*http.Response, error) {
	if s.token != "" && req.URL.Scheme == s.endpoint.Scheme && req.URL.Host == s.endpoint.Host {
		req = req.Clone(req.Context())
		req.Header.Set("Authorization", "Bearer "+s.token)
	}
	return http.DefaultTransport.RoundTrip(req)
}

// get requests an address from byte offset from, and returns a successful response. The server may ignore the offset. Unless the cache
// can serve instead, a transient failure is retried with the pauses of huggingface_hub.
func (r *repository) get(ctx context.Context, address string, from int64, stall time.Duration) (*http.Response, error) {
	const maxPause, maxWait = 8 * time.Second, 5 * time.Minute
	for try := 0; ; try++ {
		resp, err := r.getOnce(ctx, address, from, stall)
		failure, _ := errors.AsType[TransientError](err)
		if !failure.retry || try == r.retries || r.canDoWithout {
			return resp, err
		}
		pause := min(time.Second<<try, maxPause)
		if failure.wait >= 0 {
			pause = min(failure.wait, maxWait)
		}
		r.env.Log.Warn("the request to the Hub will be retried", "model", r.id, "in", pause, "error", err)
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(pause):
		}
	}
}

func (r *repository) getOnce(ctx context.Context, address string, from int64, stall time.Duration) (*http.Response, error) {
	if r.offline {
		return nil, fmt.Errorf("not found locally or in the cache %s, and HF_HUB_OFFLINE prevents downloads", r.cache)
	} else if r.env.Offline {
		return nil, fmt.Errorf("not found locally or in the cache %s, and offline mode prevents downloads", r.cache)
	}
	client := httprange.Client{HTTP: &http.Client{Transport: r.settings}, Header: http.Header{"User-Agent": {"dlnode"}}, Stall: stall}
	resp, err := client.Get(ctx, address, from, 0)
	if err != nil {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if at, ok := errors.AsType[*url.Error](err); ok { // its address may be a signed redirect
			err = at.Err
		}
		op, _ := errors.AsType[*net.OpError](err) // a machine without a network should not wait
		return nil, TransientError{fmt.Errorf("not found locally or in the cache, and %s is unreachable: %w", r.endpoint.Redacted(), err), op == nil || op.Op == "read", -1}
	}
	if resp.StatusCode == http.StatusUnauthorized && r.token != "" {
		return r.getWithoutToken(ctx, address, from, stall, resp)
	}
	if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusPartialContent {
		return nil, errors.Join(r.explain(resp), resp.Body.Close())
	}
	return resp, nil
}

// getWithoutToken repeats a request that the Hub has answered with 401, which it does for an expired token even if the model is public.
// If that succeeds, later requests omit the token too.
func (r *repository) getWithoutToken(ctx context.Context, address string, from int64, stall time.Duration, rejected *http.Response) (*http.Response, error) {
	const expired = "the Hub has rejected your token, so your login may have expired (run `hf auth login`, or renew HF_TOKEN)"
	if err := rejected.Body.Close(); err != nil {
		return nil, err
	}
	token := r.token
	r.token = ""
	resp, err := r.getOnce(ctx, address, from, stall)
	if err != nil {
		r.token = token
		return nil, fmt.Errorf("%s; without the token: %w", expired, err)
	}
	r.env.Log.Warn(expired+"; continuing without it", "model", r.id)
	return resp, nil
}

var rateLimitReset = regexp.MustCompile(`\br=0\s*;\s*t=(\d+)`)

// requestedWait returns the pause that a response asks for, or a negative one.
func requestedWait(resp *http.Response) time.Duration {
	text := resp.Header.Get("Retry-After")
	if reset := rateLimitReset.FindStringSubmatch(resp.Header.Get("RateLimit")); reset != nil {
		text = reset[1]
	}
	seconds, err := strconv.ParseInt(text, 10, 32)
	if err != nil {
		return -1
	}
	return time.Duration(seconds) * time.Second
}

// explain returns the error of an unsuccessful response. The Hub does not distinguish a private model from a missing one.
func (r *repository) explain(resp *http.Response) error {
	page := r.endpoint.JoinPath(r.id).Redacted()
	login := "set HF_TOKEN or run `hf auth login`"
	if r.token != "" {
		login = "check that your token (HF_TOKEN or `hf auth login`) is valid and has access"
	}
	switch code, status := resp.Header.Get("X-Error-Code"), resp.StatusCode; {
	case code == "GatedRepo":
		return fmt.Errorf("the model is gated: request access at %s, and %s", page, login)
	case code == "RevisionNotFound":
		return fmt.Errorf("%s has no such branch, tag or commit", page)
	case status == http.StatusUnauthorized || status == http.StatusForbidden || status == http.StatusNotFound:
		return fmt.Errorf("not found locally or at %s (%s); check the name, and for a private model %s", page, resp.Status, login)
	case status == http.StatusRequestTimeout || status == http.StatusTooManyRequests || status >= http.StatusInternalServerError:
		return TransientError{fmt.Errorf("%s returned %s; try again later", r.endpoint.Redacted(), resp.Status), true, requestedWait(resp)}
	}
	return fmt.Errorf("%s returned %s", r.endpoint.Redacted(), resp.Status)
}

var nextPage = regexp.MustCompile(`<([^>]+)>;\s*rel="next"`)

// getJSON decodes an answer of the Hub's API, and returns the address of its next page, or "".
func (r *repository) getJSON(ctx context.Context, address string, v any) (next string, err error) {
	resp, err := r.get(ctx, address, 0, r.apiWait)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close() // only read from
	if err := json.NewDecoder(io.LimitReader(resp.Body, 32<<20)).Decode(v); err != nil {
		return "", TransientError{error: fmt.Errorf("invalid answer from %s: %w", r.endpoint.Redacted(), err)}
	}
	if link := nextPage.FindStringSubmatch(resp.Header.Get("Link")); link != nil {
		next = link[1]
	}
	return next, nil
}

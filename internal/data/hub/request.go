package hub

import (
	"cmp"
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
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// A busyError is a transient failure that may end within seconds.
type busyError struct {
	error
	wait time.Duration // that the Hub has asked for; negative if it has not
}

func (e busyError) Unwrap() error { return retry.Transient(e.error) }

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
	var resp *http.Response
	retries := func(err error) bool { return errors.As(err, new(busyError)) && !r.canDoWithout }
	err := r.persist(ctx, retries, func() (err error) {
		resp, err = r.getOnce(ctx, address, from, stall)
		return err
	})
	return resp, err
}

// persist repeats a request after the errors that retries accepts, and announces each retry.
func (r *repository) persist(ctx context.Context, retries func(error) bool, request func() error) error {
	const maxPause, maxWait = 8 * time.Second, 5 * time.Minute
	policy := retry.Policy{Pause: r.firstPause, MaxPause: maxPause, Attempts: 1 + r.retries, Retries: retries}
	policy.Pausing = func(err error, pause time.Duration) time.Duration {
		if busy, ok := errors.AsType[busyError](err); ok && busy.wait >= 0 {
			pause = min(busy.wait, maxWait)
		}
		r.env.Log.Warn("the request to the Hub will be retried", "model", r.id, "in", pause, "error", err)
		return pause
	}
	if err := policy.Do(ctx, request); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// storageAdvice follows the errors of a host to which the Hub has redirected.
const storageAdvice = "a firewall or proxy must also allow this host; " +
	"the Hub's storage uses the subdomains of hf.co and huggingface.co"

// server names a host in a message. An address of the storage is never shown, since it has a signature.
func (r *repository) server(host string) string {
	if host == r.endpoint.Host {
		return r.endpoint.Redacted()
	}
	return fmt.Sprintf("the storage host %s, to which %s redirects,", host, r.endpoint.Redacted())
}

// fromStorage reports whether a response comes from the target of a redirect. A mirror may also redirect to the Hub,
// which gives the reasons for its errors.
func (r *repository) fromStorage(resp *http.Response) bool {
	return resp.Request.URL.Host != r.endpoint.Host && resp.Header.Get(codeHeader)+resp.Header.Get(reasonHeader) == ""
}

// The headers in which the Hub explains an error.
const codeHeader, reasonHeader = "X-Error-Code", "X-Error-Message"

func (r *repository) getOnce(ctx context.Context, address string, from int64, stall time.Duration) (*http.Response, error) {
	if r.offline {
		return nil, fmt.Errorf("not found locally or in the cache %s, and HF_HUB_OFFLINE prevents downloads", r.cache)
	} else if r.env.Offline {
		return nil, fmt.Errorf("not found locally or in the cache %s, and offline mode prevents downloads", r.cache)
	}
	host := r.endpoint.Host // of the last request
	follow := func(next *http.Request, earlier []*http.Request) error {
		const maxRedirects = 10
		host = next.URL.Host
		if len(earlier) >= maxRedirects {
			return fmt.Errorf("more than %d redirects", maxRedirects)
		}
		return nil
	}
	web := &http.Client{Transport: r.settings, CheckRedirect: follow}
	client := httprange.Client{HTTP: web, Header: http.Header{"User-Agent": {"dlnode"}}, Stall: stall}
	resp, err := client.Get(ctx, address, from, 0)
	if err != nil {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if at, ok := errors.AsType[*url.Error](err); ok { // its address may be a signed redirect
			err = at.Err
		}
		if host == r.endpoint.Host {
			err = fmt.Errorf("not found locally or in the cache, and %s is unreachable: %w", r.server(host), err)
		} else {
			err = fmt.Errorf("%s is unreachable: %w (%s)", r.server(host), err, storageAdvice)
		}
		if op, ok := errors.AsType[*net.OpError](err); ok && op.Op != "read" {
			return nil, retry.Transient(err) // a machine without a network should not wait
		}
		return nil, busyError{err, -1}
	}
	if resp.StatusCode == http.StatusUnauthorized && r.token != "" && !r.fromStorage(resp) {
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
	server, answer := r.server(resp.Request.URL.Host), resp.Status
	if reason := resp.Header.Get(reasonHeader); reason != "" {
		answer += fmt.Sprintf(": %.300q", reason)
	}
	switch code, status := resp.Header.Get(codeHeader), resp.StatusCode; {
	case retry.IsBusy(status):
		return busyError{fmt.Errorf("%s returned %s; try again later", server, answer), requestedWait(resp)}
	case r.fromStorage(resp):
		return fmt.Errorf("%s returned %s (%s)", server, answer, storageAdvice)
	case code == "GatedRepo":
		return fmt.Errorf("the model is gated: request access at %s, and %s (%s)", page, login, answer)
	case code == "RevisionNotFound":
		return fmt.Errorf("%s has no such branch, tag or commit", page)
	case status == http.StatusForbidden: // the Hub hides a private model with the other two
		return fmt.Errorf("access to %s is denied (%s); unless a firewall or proxy blocks it, %s", page, answer, login)
	case status == http.StatusUnauthorized || status == http.StatusNotFound:
		return fmt.Errorf("not found locally or at %s (%s); check the name, and for a private model %s",
			page, answer, login)
	}
	return fmt.Errorf("%s returned %s", server, answer)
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
		return "", retry.Transient(fmt.Errorf("invalid answer from %s: %w", r.endpoint.Redacted(), err))
	}
	if link := nextPage.FindStringSubmatch(resp.Header.Get("Link")); link != nil {
		next = link[1]
	}
	return next, nil
}
